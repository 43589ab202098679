// The production version of `planted()`, which disables all deliberate bugs. The simulation compiles the state machines
// with its own header of the same name.
#pragma once

#include "cluster/planted/node_bugs.hpp"

namespace concerto {

template <class Bug>
constexpr bool planted(Bug /*bug*/) noexcept {
  return false;
}

}  // namespace concerto
