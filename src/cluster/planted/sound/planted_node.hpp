// The engine: no bug is planted. The simulation compiles src/node with a header of the same name.
#pragma once

#include "cluster/planted/node_bugs.hpp"

namespace concerto {

template <class Bug>
constexpr bool planted(Bug /*bug*/) noexcept {
  return false;
}

}  // namespace concerto
