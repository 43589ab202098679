// Mistakes that the simulation plants in changes of the dial and in the order of steps, to show that it finds them.
#pragma once

#include <cstdint>

namespace concerto {

enum class DialBug : std::uint8_t {
  kNone,
  kProposeOwnHold,      ///< the coordinator's sweep, not the highest
  kProposeBeforeAll,    ///< one answer is not waited for
  kCountOldAnswer,      ///< of an attempt whose holds were released
  kHoldPastRoster,      ///< another roster does not end a hold
  kForgetLostHold,      ///< nothing is said again on a new connection
  kAcceptLateWish,      ///< for a sweep that never comes
  kReplayLaggards,      ///< nobody skips
  kCountSkippedSweeps,  ///< as epochs
  kCountWhileHeld,      ///< those that others skip before the change is known here
  kLeaveStrongAtOnce,   ///< while others still read the sweep before
  kHotAsAnyBlock,       ///< is read at its table's level
};

}  // namespace concerto
