// Handles the failure of a stage of the job on this worker.
#pragma once

#include <functional>

#include "cluster/membership/assembly.hpp"
#include "cluster/membership/group.hpp"

namespace concerto {

/// Runs a stage. Returns if it has succeeded, or if there is a newer membership view under which to try again.
/// Otherwise it ends the job and throws, and `has_lost_touch` says whether a worker or the store was lost.
void attempt_stage(Group& group, GroupConnector& assembly, const std::function<void()>& stage, bool& has_lost_touch);

/// Returns only if this worker is a member of `roster`. Throws the group's error if the membership has ended, and
/// `Regroup` otherwise.
void require_membership(Group& group, const Roster& roster);

}  // namespace concerto
