// Deliberate bugs that the simulation can plant in the load balancer. Bugs in the handling of leases and write turns
// are defined with the replicator.
#pragma once

#include <cstdint>

namespace concerto {

enum class BalancerBug : std::uint8_t {
  kNone,
  kNoHysteresis,   ///< A single slow round moves blocks.
  kTakeLastBlock,  ///< A very slow worker is left without work, and is never measured again.
};

}  // namespace concerto
