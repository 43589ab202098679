// Deliberate bugs in level changes and step scheduling. The simulation plants them to show that it detects them.
#pragma once

#include <cstdint>

namespace concerto {

enum class LevelChangeBug : std::uint8_t {
  kNone,
  kProposeOwnHold,      ///< The coordinator proposes its own sweep instead of the highest one.
  kProposeBeforeAll,    ///< The coordinator does not wait for the last answer.
  kCountOldAnswer,      ///< An answer from an earlier attempt, whose holds were released, is counted.
  kHoldPastRoster,      ///< An unrelated membership view does not end a hold.
  kForgetLostHold,      ///< Messages are not repeated on a new connection.
  kAcceptLateRequest,   ///< A change is accepted for a sweep that the run never reaches.
  kReplayLaggards,      ///< Lagging workers do not skip sweeps.
  kCountSkippedSweeps,  ///< Skipped sweeps are counted as epochs.
  kCountWhileHeld,      ///< Sweeps that other workers skip count as progress before this worker knows of the change.
  kLeaveStrongAtOnce,   ///< The relaxed level applies while other workers still read the previous strong sweep.
  kHotAsAnyBlock,       ///< A hot block is read at its matrix's level, without its own staleness limit.
};

}  // namespace concerto
