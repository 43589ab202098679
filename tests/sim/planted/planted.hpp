// The replicator of the simulation: one bug at a time can be planted.
#pragma once

#include "cluster/planted/planted_bugs.hpp"
#include "planted_node.hpp"  // for other lists of bugs

namespace concerto {

/// The one that is planted now. Set before a simulation, never during one.
inline Bug planted_bug = Bug::kNone;

inline bool planted(Bug bug) noexcept {
  return bug == planted_bug;
}

}  // namespace concerto
