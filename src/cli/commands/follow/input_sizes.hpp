// Notices inputs of `train --follow` that shrink.
#pragma once

#include "base/thread_pool.hpp"
#include "cli/commands/follow/plan.hpp"

namespace concerto {

/// Reads the inputs that `step` depends on, and returns false if one has shrunk. Their largest sizes are in the
/// files KEY.sizes of the follower's folder, and the empty file KEY.accept starts them afresh. The step `measure`
/// records nothing otherwise, because its data may yet fail the test.
[[nodiscard]] bool check_input_sizes(const FollowPlan& plan, const std::string& step, ThreadPool& pool, const Log& log);

}  // namespace concerto
