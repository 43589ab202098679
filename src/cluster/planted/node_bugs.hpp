// Deliberate bugs in the nodes, each a mistake that is easy to make. The simulation plants them to show that it detects
// them.
#pragma once

#include <cstdint>

namespace concerto {

enum class NodeBug : std::uint8_t {
  kNone,
  kAwaitConnectionsForever,  ///< Connections that are never established are awaited forever.
  kIgnoreIdleHeartbeats,     ///< A heartbeat counts only if its worker has made progress.
  kBlameReporter,            ///< The worker that reports a failure is blamed for it.
  kBlameFirstSuspect,        ///< The suspect of a failed collective is blamed before there is evidence.
  kHideStop,                 ///< A request to stop is reported to other workers as a failure.
  kForgetRefused,            ///< Messages that did not fit into a full connection are never sent.
  kSendOldVersion,           ///< A delayed message describes the state at the time when it was queued.
  kEndUnconnected,           ///< A run finishes although some workers were never connected.
  kBelieveStoreAlone,        ///< A worker whose lease has expired counts as dead, although it then gets a new lease.
  kBlameRanksForStore,       ///< Silence is counted while the store cannot deliver heartbeats.
  kNoGraceAfterOutage,       ///< After a store outage, the first worker to recover judges the others at once.
  kAwaitStoreForever,        ///< An unresponsive store is awaited forever.
  kFollowFirstMember,        ///< A recovery continues from the first member's state, not the most advanced one.
  kRedoHalfSweep,            ///< Users that were solved before a worker was lost are solved again.
  kForgetBestEpoch,          ///< The best epoch's blocks do not move with the others.
  kNoNewCopies,              ///< Replicas are not recreated after a recovery.
  kTrustUndecidedEpoch,      ///< SGD continues from blocks of an epoch that was not completed.
  kKeepReplacedBlocks,       ///< Partitioned blocks of the last epoch are solved again although newer ones exist.
  kContinueColdEpoch,        ///< With mirrors, a first epoch continues although its initial factors can be drawn again.
  kDropNewerUsers,           ///< With mirrors, users count as lost because the next epoch has changed them.
  kSolveOnlyHome,            ///< With mirrors, the loss of a block of the other side ends the run.
  kAssumeUsersAtHome,        ///< SGD keeps replicas of the users although the items are its home side.
  // Bugs in the rounds of a sweep.
  kSolveBeforeTotals,     ///< Rows are solved before the Gram matrix of the other side has arrived.
  kIgnoreRoundsInFlight,  ///< A round takes the buffer of an earlier one that is not installed yet.
  kAssumeFullTurns,       ///< The last tiles wait for their previous pass as if as many took turns as before.
  kTrainPartEarly,        ///< SGD trains a part before its newest version has arrived.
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
  kIgnoreDeadLink,             ///< Heartbeats suffice although no factors get through.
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
