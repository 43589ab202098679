// Faults that a build for tests can plant in the replicator, to see that the simulation finds them. Each is a mistake
// that is easily made. In the engine planted() is a constant false, and nothing of them is left.
#pragma once

#include <cstdint>

namespace concerto {

enum class Bug : std::uint8_t {
  kNone,
  kMergeTwice,             ///< a delta that is in the frontier is merged again
  kAckBeforeStable,        ///< a merged delta counts as stable before the successor has it
  kAckOfAnyHolder,         ///< any holder's copy makes a delta stable
  kDropSealedUnseen,       ///< a stable delta is dropped before the state held here has it
  kLagOffByOne,            ///< bounded lets a step read max_lag + 1
  kIgnorePutTerm,          ///< a put of an older term is taken
  kIgnoreFence,            ///< a fence does not raise the term
  kReuseSequence,          ///< a number is used for two deltas
  kGrowSealed,             ///< writing adds to a sealed delta
  kForgetFrontier,         ///< a state that is handed over comes without its frontier
  kAppendToQueue,          ///< a newer put goes to the end of the queue
  kCompareSerials,         ///< versions are compared by serial alone
  kRepairFromAnyone,       ///< a holder answers a fetch or repairs without owning
  kDropSealedEarly,        ///< a sealed delta is dropped when it is merged, not when it is stable
  kHideSealedEarly,        ///< steps no longer see a delta once it is sent
  kShowSealedLate,         ///< steps see a delta on top of a state that contains it
  kAcceptWhileTakingOver,  ///< a new owner merges before it has the highest version
  kTakeOverFirstAnswer,    ///< a new owner takes the first answer rather than the highest
  kTakeOverOwnCopy,        ///< a new owner takes its own copy without asking
  kKeepOldSerial,          ///< a new owner publishes under the old term
  kIgnoreIncarnation,      ///< an older life's deltas are merged
  kForgetLostMessages,     ///< what a lost connection may have lost is not said again on the next
  kWindowNeverFreed,       ///< an answer does not free the window
  kStaleAcknowledgement,   ///< what a peer's earlier life held counts for the new one
  kClockOfFastest,         ///< a block's clock is that of its fastest writer
  kForgetRedirect,         ///< a delta is not offered to the new owner
  kForgetOpen,             ///< the open delta is lost when the sealed one is stable
  kEqualIsDifferent,       ///< an equal version is installed again
  kMoveInSameTerm,         ///< a block goes from one living owner to another without a new term
  kAnswerFenceAtWork,      ///< a block is handed over without the step that is under way
  kForgetHeldFence,        ///< a fence that had to wait for a step is never answered
  kNewcomerHasDrawn,       ///< a newcomer takes the values that it has drawn for a copy
  kEnrollAtZero,           ///< a new writer begins at sweep 1, and clocks fall with it
  kLeaveBeforeBackup,      ///< a rank leaves when its blocks have owners, but no second copies
  kTakeOutdatedCopy,       ///< where all current copies are lost, an old one is taken in silence
  kSuccessorAlone,         ///< copies beyond the second are not made
  kFounderHasAllUsers,     ///< a founder claims the initial values of partitioned users that it never had
  kCount
};

/// Those that only runs with leases or turns can show.
enum class LeaseBug : std::uint8_t {
  kNone,
  kFinishWithoutLease,    ///< a step that began under a lease is published after it has run out
  kMergeWithoutLease,     ///< an owner goes on merging deltas
  kTakeOverWithoutLease,  ///< a take-over ends without a lease
  kForgetRenewal,         ///< what waited for the lease is not taken up again
  kLeaseInSameTerm,       ///< a lease moves without a new term
  kKeepTurn,              ///< a rank writes again before the state shows its last contribution
  kEnrollAhead,           ///< a newcomer is put before the rank that has the turn
  kNeverRetire,           ///< the turn waits for a rank that is gone
  kMergeTurnInPart,       ///< versions with the same bytes count as contributions that a writer has not seen
  kStepsOfAnyLength,      ///< ranks wait for so many turns at once that they wait for each other
};

}  // namespace concerto
