// Mistakes in the measuring of epochs that the simulation must catch (tests/sim/epochs_trial.cpp).
#pragma once

#include <cstdint>

namespace concerto {

enum class EpochBug : std::uint8_t {
  kNone,
  kCountsTwice,    ///< a block that has changed hands is in the sums of both owners
  kHasNoPatience,  ///< older shares stand in at once
  kWaitsForAll,    ///< they never do
};

}  // namespace concerto
