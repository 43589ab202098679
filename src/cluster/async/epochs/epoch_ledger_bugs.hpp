// Deliberate bugs in the measurement of epochs, which the simulation must detect (tests/sim/control/epochs_trial.cpp).
#pragma once

#include <cstdint>

namespace concerto {

enum class EpochBug : std::uint8_t {
  kNone,
  kCountsTwice,          ///< A block that has changed owners is counted in the sums of both.
  kUsesOldSharesAtOnce,  ///< Older measurements replace late ones immediately.
  kWaitsForAll,          ///< Older measurements never replace late ones.
};

}  // namespace concerto
