// Deliberate bugs in level changes and step scheduling. The simulation plants them to show that it detects them.
#pragma once

#include <cstdint>

namespace concerto {

enum class LevelChangeBug : std::uint8_t {
  kNone,
  /// The coordinator proposes its own sweep for the change, instead of the highest one that any worker has named.
  kProposeOwnHold,
  kProposeBeforeAll,  ///< The coordinator does not wait for the last answer.
  kCountOldAnswer,    ///< An answer from an earlier, abandoned attempt to agree on a change is counted.
  /// A worker keeps waiting for a level change after an unrelated membership view has ended the attempt.
  kHoldPastRoster,
  kForgetLostHold,      ///< Messages are not repeated on a new connection.
  kAcceptLateRequest,   ///< A change is accepted for a sweep that the run never reaches.
  kReplayLaggards,      ///< Lagging workers do not skip sweeps.
  kCountSkippedSweeps,  ///< Skipped sweeps are counted as epochs.
  kCountWhileHeld,      ///< Sweeps that other workers skip count as progress before this worker knows of the change.
  kLeaveStrongAtOnce,   ///< The relaxed level applies while other workers still read the previous strong sweep.
  kHotAsAnyBlock,       ///< A block of popular rows is read at its matrix's level, without its own staleness limit.
};

}  // namespace concerto
