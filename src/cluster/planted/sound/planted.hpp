// The engine: no bug is planted.
#pragma once

#include "cluster/planted/planted_bugs.hpp"

namespace concerto {

constexpr bool planted(Bug /*bug*/) noexcept {
  return false;
}

constexpr bool planted(LeaseBug /*bug*/) noexcept {
  return false;
}

}  // namespace concerto
