// Faults that the simulation plants in nodes, to see that it finds them. Each is a mistake that is easily made.
#pragma once

#include <cstdint>

namespace concerto {

enum class NodeBug : std::uint8_t {
  kNone,
  kMissNobody,            ///< connections that never come are waited for without end
  kSilenceOfTheIdle,      ///< a heartbeat counts only where its rank has got further
  kBlameTheTeller,        ///< who tells of a failure is blamed for it
  kBlameFirstSuspect,     ///< who ended a collective is blamed before there is evidence
  kHideStop,              ///< others are told of a request to stop as of a failure
  kForgetRefused,         ///< what a full connection has not taken is not sent again
  kSayOldVersion,         ///< what is sent again says what was so when it was refused
  kEndUnconnected,        ///< a run ends though some ranks were never connected
  kBelieveStoreAlone,     ///< A worker whose lease has ended counts as dead, although it takes a new one.
  kBlameRanksForStore,    ///< silence counts while no heartbeat can come
  kNoTimeToReturn,        ///< the first rank that the store answers again judges the others
  kAwaitStoreForever,     ///< a silent store is waited for without end
  kFollowFirstMember,     ///< a recovery goes on where the first member is, not the furthest
  kRedoHalfSweep,         ///< users that were solved before a loss are solved again
  kForgetBestEpoch,       ///< the best epoch's blocks do not move with the others
  kNoNewCopies,           ///< replicas are not made again after a recovery
  kTrustUndecidedEpoch,   ///< sgd goes on from blocks of an epoch that nobody has decided
  kForgetOlderItems,      ///< the items that lost users are solved from give way to newer ones
  kIgnoreRoundsInFlight,  ///< A pass over a tile begins before the results of its last pass are installed.
  kKeepReplacedUsers,     ///< Partitioned users of the last epoch are solved again although newer ones exist.
  // Of members.
  kTrustStarvedClock,      ///< time in which a rank did not run counts as others' silence
  kCountStoreSilence,      ///< a peer that is heard through the store is silent when the store is
  kCloseIsDeath,           ///< a connection that came back still counts as closed
  kIgnoreClose,            ///< a killed rank is waited for as long as a silent one
  kBeatOfAnyLife,          ///< a new life's beats keep the old one a member
  kDeathOfAnyLife,         ///< the death of an old life expels the new one
  kConfirmOneself,         ///< a rank's own suspicion is its second observer
  kCountExpelledObserver,  ///< suspicions count though their observer is expelled
  kNeverWithdraw,          ///< a suspicion stays when the suspect is heard again
  kAwaitSecondForever,     ///< a suspicion that nobody shares is never settled
  kIgnoreAccuser,          ///< a link that is cut one way ends the run
  kYieldToDeaf,            ///< a rank that hears nobody drives out all others
  kIgnoreDeadLink,         ///< heartbeats are enough, though no factors pass
  kObserveNoFurther,       ///< in a large run nobody replaces an observer that is dead
  kJudgeOwnOutage,         ///< a rank that was cut off blames the others for that time
  kPutRoster,              ///< rosters are written without compare-and-swap
  kSwapAgainUnread,        ///< a compare-and-swap that timed out is repeated without a read
  kListInKeyOrder,         ///< a listing is taken in the order of keys, not of revisions
  kHeedExpelled,           ///< the failure of a rank that is no member ends the run
  kNeverPause,             ///< a rank works on without its lease
  kResumeUnread,           ///< a new lease is enough to go on, whatever the rosters say
  kLeaseFromAnswer,        ///< a lease counts from the answer, not from the request
  kPauseForever,           ///< a paused rank waits for the store without end
  kConfirmByOldRead,       ///< a read that began earlier confirms membership
  kNeedStoreForDone,       ///< a silent store fails a run that is finished
  kIgnoreMinRanks,         ///< a run goes on with too few ranks
  kReconnectForever,       ///< ranks whose collectives always fail connect anew without end
  kAdvanceAnyRoster,       ///< what was finished under one roster advances another
  kJoinAtAnyStage,         ///< a rank joins a run that is not training
  kJoinUnheard,            ///< a rank joins members that it cannot reach
  kCountLeavers,           ///< those who are leaving count when another asks to
  kLeaveAfterLoss,         ///< a rank leaves though a loss has made it indispensable
  kGrantAgain,             ///< a request that is granted is served once more
  kLeaseBeyondMemory,      ///< a fast worker gets more users than it has memory for
  kLeaseOnOneEpoch,        ///< every slow epoch moves blocks
  kFailWhileLoading,       ///< the loss of a worker ends a run that has not begun to train
  kAssumeItemsFirst,       ///< a recovery ignores that the partitioned side is solved first
  kCount
};

}  // namespace concerto
