// The steps that `train --follow` performs. Each is safe to kill and to repeat.
#pragma once

#include <array>
#include <string_view>

#include "cli/commands/follow/plan.hpp"

namespace concerto {

/// The steps that write versions, whose names begin with that of the step.
inline constexpr std::array<std::string_view, 4> kFollowSteps{"add", "update", "train", "expire"};

/// The exit status of a step that refuses an input or a model.
inline constexpr int kRejectedStatus = 3;

/// Returns a fingerprint that changes whenever the file, or any file in the directory, is written.
[[nodiscard]] std::string fingerprint_files(const std::string& path);

/// Performs `arguments.follow.step`, and returns the exit status.
[[nodiscard]] int run_follow_step(const TrainArguments& arguments, const FollowPlan& plan, Console& console);

/// Removes the retrained model from the follower's folder, and whatever else a step has left behind, because it may
/// hold ids that are erased later. No step may be running.
void remove_leftovers(const FollowPlan& plan, const Log& log);

/// Removes old model versions that `train --follow` wrote, and the version "untagged" once it is old. Keeps the
/// versions that were current most recently and, if retraining is scheduled, the most recently retrained ones.
void remove_old_versions(const FollowPlan& plan, const Log& log);

}  // namespace concerto
