// The steps of a follower. Each is safe to kill, and to repeat.
#pragma once

#include <array>
#include <string_view>

#include "app/commands/follow/plan.hpp"

namespace concerto {

/// The name of a step also begins the names of the versions that it writes.
inline constexpr std::array<std::string_view, 6> kFollowSteps{"add", "update", "test", "train", "expire", "remove"};

/// Returns a text that changes whenever a file, or any file of a directory, is written.
[[nodiscard]] std::string stamp_of_files(const std::string& path);

/// Performs `arguments.follow.step`, and returns the exit status.
[[nodiscard]] int run_follow_step(const TrainArguments& arguments, const FollowPlan& plan, Console& console);

/// Removes the follower's versions, except for the latest ones that were current and the latest trained ones.
void remove_old_versions(const FollowPlan& plan, const Log& log);

}  // namespace concerto
