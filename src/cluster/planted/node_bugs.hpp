// Deliberate bugs in the nodes, each a mistake that is easy to make. The simulation plants them to show that it detects
// them.
#pragma once

#include <cstdint>

namespace concerto {

enum class NodeBug : std::uint8_t {
  kNone,
  kIgnoreIdleHeartbeats,  ///< A heartbeat counts only if its worker has made progress.
  kBlameReporter,         ///< The worker that reports a failure is blamed for it.
  kBlameFirstSuspect,     ///< The suspect of a failed collective is blamed before there is evidence.
  kBelieveStoreAlone,     ///< A worker whose lease has expired counts as dead, although it then gets a new lease.
  kBlameRanksForStore,    ///< Silence is counted while the store cannot deliver heartbeats.
  kNoGraceAfterOutage,    ///< After a store outage, the first worker to recover judges the others at once.
  kAwaitStoreForever,     ///< An unresponsive store is awaited forever.
  kFollowFirstMember,     ///< A recovery continues from the first member's state, not the most advanced one.
  kRedoHalfSweep,         ///< Users that were solved before a worker was lost are solved again.
  kForgetBestEpoch,       ///< The best epoch's blocks do not move with the others.
  kNoNewCopies,           ///< Replicas are not recreated after a recovery.
  kTrustUndecidedEpoch,   ///< SGD continues from blocks of an epoch that was not completed.
  kKeepReplacedBlocks,    ///< Partitioned blocks of the last epoch are solved again although newer ones exist.
  kContinueColdEpoch,     ///< With mirrors, a first epoch continues although its initial factors can be drawn again.
  kDropNewerUsers,        ///< With mirrors, users count as lost because the next epoch has changed them.
  kSolveOnlyHome,         ///< With mirrors, the loss of a block of the other side ends the run.
  kAssumeUsersAtHome,     ///< SGD keeps replicas of the users although the items are its home side.
  // Bugs in the rounds of a sweep.
  kSolveBeforeTotals,     ///< Rows are solved before the Gram matrix of the other side has arrived.
  kIgnoreRoundsInFlight,  ///< A round takes the buffer of an earlier one that is not installed yet.
  kAssumeFullTurns,       ///< The last tiles wait for their previous pass as if as many took turns as before.
  kTrainPartEarly,        ///< SGD trains a part before its newest version has arrived.
  // Bugs in the queues of the relaxed levels.
  kReplaceByNothing,  ///< The notice that a step was skipped replaces the queued version of its rows.
  kReplaceByChanges,  ///< A change replaces the queued versions on which it is based.
  kNeverCoalesce,     ///< All versions stay queued for an absent worker.
  kIgnoreWindow,      ///< Pieces are transmitted although the window is full.
  kChangesToAbsent,   ///< An absent worker gets changes, which can never be coalesced.
  // Bugs in their deadlines.
  kNeedNoQuorum,         ///< A single worker that has finished sets the deadline.
  kNeedMajority,         ///< A deadline needs more than half of the workers, so one of two holds up the other.
  kLagOneMore,           ///< The others go on without a worker for one sweep more than the level allows.
  kSkipBeyondBound,      ///< A worker skips a block more often than the level allows.
  kLateGoLast,           ///< The blocks that were skipped do not go first in the next sweep.
  kSkipFirstIteration,   ///< Steps are skipped before every piece has a first version.
  kSkipWhileClosing,     ///< Steps of the last iteration are skipped.
  kNeverAwaitAgain,      ///< A worker that has returned stays absent.
  kFollowAtOnce,         ///< A worker abandons its sweep because another has finished it a moment earlier.
  kInstallWhileReading,  ///< Late rows are installed in the middle of a sweep that reads them.
  kDropLatePieces,       ///< Pieces that have missed their round are never installed.
  kPostponePastBarrier,  ///< Rows that were put off are not installed before a barrier.
  // Bugs in their epochs and barriers.
  kCountStandstill,  ///< The epochs are used up while a worker stands still.
  kCountAlone,       ///< A worker ignores the progress in the others' tallies.
  kIgnoreClosing,    ///< A worker ignores that another has begun to end the training.
  kIgnoreCall,       ///< Workers are left behind although a barrier has been called for.
  kMeetByMajority,   ///< A barrier takes place if most workers have voted.
  kVoteWithGaps,     ///< A worker votes although it has missed pieces.
  kCloseWithoutAll,  ///< Training ends although only some workers knew that the iteration was the last.
  // Bugs in the sentinel.
  kTrustAnyConfirmation,  ///< An owner confirms rows although it has changed them since.
  kConfirmFromReceipt,    ///< A confirmation counts from its arrival, and not from the time when it was asked for.
  kStepUnconfirmed,       ///< A step begins although a confirmation has expired.
  kStepWithoutAbsent,     ///< A step reads the rows of a worker that has been absent for too long.
  // Bugs in the membership logic.
  kTrustStarvedClock,          ///< Time in which a worker could not run counts as its peers' silence.
  kCountStoreSilence,          ///< A peer that is polled through the store counts as silent when the store is.
  kCloseIsDeath,               ///< A connection that came back still counts as closed.
  kIgnoreClose,                ///< A killed worker is awaited as long as a silent one.
  kHeartbeatOfAnyIncarnation,  ///< The heartbeats of a new incarnation keep the old one a member.
  kDeathOfAnyIncarnation,      ///< The death of an old incarnation evicts the new one.
  kConfirmOneself,             ///< A worker's own suspicion counts as the second observer.
  kCountExpelledObserver,      ///< Suspicions count although their observer has been evicted.
  kNeverWithdraw,              ///< A suspicion remains after the suspect responds again.
  kAwaitSecondForever,         ///< A suspicion that no other observer confirms is never resolved.
  kIgnoreAccuser,              ///< A link that is broken in one direction ends the run.
  kYieldToDeaf,                ///< A worker that can send but not receive gets all the others evicted.
  kObserveNoFurther,           ///< In a large run, no worker takes over the monitoring that a dead worker did.
  kJudgeOwnOutage,             ///< A worker that was cut off blames the others for their silence during its own outage.
  kPutRoster,                  ///< Membership views are written without compare-and-swap.
  kSwapAgainUnread,            ///< A compare-and-swap that timed out is repeated without a read.
  kListInKeyOrder,             ///< A listing is applied in key order instead of revision order.
  kHeedExpelled,               ///< A failure written by a non-member ends the run.
  kNeverPause,                 ///< A worker keeps working without its lease.
  kResumeUnread,               ///< A worker resumes with a new lease without reading the membership views.
  kLeaseFromAnswer,            ///< The lifetime of a lease is counted from the store's reply instead of the request.
  kPauseForever,               ///< A paused worker waits for the store forever.
  kConfirmByOldRead,           ///< A read of the store that began before a membership check is accepted as its result.
  kNeedStoreForDone,           ///< An unresponsive store fails a run that has finished.
  kIgnoreMinRanks,             ///< A run continues with too few workers.
  kReconnectForever,           ///< Workers whose collectives always fail reconnect forever.
  /// A stage that was finished under one membership view is marked as finished under a different one.
  kAdvanceAnyRoster,
  kJoinAtAnyStage,     ///< A worker joins a run that is not training.
  kJoinUnheard,        ///< A worker joins members that it cannot reach.
  kCountLeavers,       ///< Leaving workers count as staying when another is asked to leave.
  kLeaveAfterLoss,     ///< A worker leaves although another has failed and too few would remain.
  kGrantAgain,         ///< A granted request is served again.
  kLeaseBeyondMemory,  ///< A fast worker gets more users than it has memory for.
  kLeaseOnOneEpoch,    ///< Blocks are moved without waiting for a second slow epoch.
  kFailWhileLoading,   ///< The loss of a worker ends a run that has not begun to train.
  kCount
};

}  // namespace concerto
