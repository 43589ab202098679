// The steps that `train --follow` performs. Each is safe to kill and to repeat.
#pragma once

#include <array>
#include <string_view>

#include "app/commands/follow/plan.hpp"

namespace concerto {

/// The names of the steps. A step's name is also the prefix of the versions that it writes.
inline constexpr std::array<std::string_view, 6> kFollowSteps{"add", "update", "test", "train", "expire", "remove"};

/// Returns a fingerprint that changes whenever the file, or any file in the directory, is written.
[[nodiscard]] std::string fingerprint_files(const std::string& path);

/// Performs `arguments.follow.step`, and returns the exit status.
[[nodiscard]] int run_follow_step(const TrainArguments& arguments, const FollowPlan& plan, Console& console);

/// Removes old model versions that `train --follow` wrote, and the version "untagged" once it is old. Keeps the
/// versions that were current most recently and, if retraining is scheduled, the most recently retrained ones.
void remove_old_versions(const FollowPlan& plan, const Log& log);

}  // namespace concerto
