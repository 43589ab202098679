// The nodes of the simulation: one bug at a time can be planted.
#pragma once

#include "cluster/planted/node_bugs.hpp"

namespace concerto {

/// The one that is planted now. Set before a simulation, never during one.
// NOLINTNEXTLINE(cppcoreguidelines-avoid-non-const-global-variables): The state machines have no argument for it.
inline NodeBug planted_node_bug = NodeBug::kNone;

inline bool planted(NodeBug bug) noexcept {
  return bug == planted_node_bug;
}

}  // namespace concerto
