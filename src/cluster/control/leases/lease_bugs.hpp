// Faults that the simulation can plant in the balancer. Those of leases and turns themselves are the replicator's.
#pragma once

#include <cstdint>

namespace concerto {

enum class BalancerBug : std::uint8_t {
  kNone,
  kNoHysteresis,   ///< one slow round moves blocks
  kTakeLastBlock,  ///< a very slow rank is left without work, and is never measured again
};

}  // namespace concerto
