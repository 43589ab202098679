// Names the planted bugs (see planted_names.hpp).
#include "sim/planted_names.hpp"

#include <algorithm>
#include <array>
#include <utility>

namespace concerto::sim {
namespace {

using Name = std::pair<NodeBug, const char*>;

constexpr std::array kNames{
    Name{NodeBug::kIgnoreIdleHeartbeats, "ignore-idle-heartbeats"},
    Name{NodeBug::kBlameReporter, "blame-reporter"},
    Name{NodeBug::kBlameFirstSuspect, "blame-first-suspect"},
    Name{NodeBug::kBelieveStoreAlone, "believe-store-alone"},
    Name{NodeBug::kBlameRanksForStore, "blame-ranks-for-store"},
    Name{NodeBug::kNoGraceAfterOutage, "no-grace-after-outage"},
    Name{NodeBug::kAwaitStoreForever, "await-store-forever"},
    Name{NodeBug::kFollowFirstMember, "follow-first-member"},
    Name{NodeBug::kRedoHalfSweep, "redo-half-sweep"},
    Name{NodeBug::kForgetBestEpoch, "forget-best-epoch"},
    Name{NodeBug::kNoNewCopies, "no-new-copies"},
    Name{NodeBug::kTrustUndecidedEpoch, "trust-undecided-epoch"},
    Name{NodeBug::kKeepReplacedBlocks, "keep-replaced-blocks"},
    Name{NodeBug::kContinueColdEpoch, "continue-cold-epoch"},
    Name{NodeBug::kDropNewerUsers, "drop-newer-users"},
    Name{NodeBug::kSolveOnlyHome, "solve-only-home"},
    Name{NodeBug::kAssumeUsersAtHome, "assume-users-at-home"},
    Name{NodeBug::kSolveBeforeTotals, "solve-before-totals"},
    Name{NodeBug::kIgnoreRoundsInFlight, "ignore-rounds-in-flight"},
    Name{NodeBug::kAssumeFullTurns, "assume-full-turns"},
    Name{NodeBug::kTrainPartEarly, "train-part-early"},
    Name{NodeBug::kReplaceByNothing, "replace-by-nothing"},
    Name{NodeBug::kReplaceByChanges, "replace-by-changes"},
    Name{NodeBug::kNeverCoalesce, "never-coalesce"},
    Name{NodeBug::kIgnoreWindow, "ignore-window"},
    Name{NodeBug::kChangesToAbsent, "changes-to-absent"},
    Name{NodeBug::kNeedNoQuorum, "need-no-quorum"},
    Name{NodeBug::kNeedMajority, "need-majority"},
    Name{NodeBug::kLagOneMore, "lag-one-more"},
    Name{NodeBug::kSkipBeyondBound, "skip-beyond-bound"},
    Name{NodeBug::kLateGoLast, "late-go-last"},
    Name{NodeBug::kSkipFirstIteration, "skip-first-iteration"},
    Name{NodeBug::kSkipWhileClosing, "skip-while-closing"},
    Name{NodeBug::kNeverAwaitAgain, "never-await-again"},
    Name{NodeBug::kFollowAtOnce, "follow-at-once"},
    Name{NodeBug::kInstallWhileReading, "install-while-reading"},
    Name{NodeBug::kDropLatePieces, "drop-late-pieces"},
    Name{NodeBug::kPostponePastBarrier, "postpone-past-barrier"},
    Name{NodeBug::kCountStandstill, "count-standstill"},
    Name{NodeBug::kCountAlone, "count-alone"},
    Name{NodeBug::kIgnoreClosing, "ignore-closing"},
    Name{NodeBug::kIgnoreCall, "ignore-call"},
    Name{NodeBug::kMeetByMajority, "meet-by-majority"},
    Name{NodeBug::kVoteWithGaps, "vote-with-gaps"},
    Name{NodeBug::kCloseWithoutAll, "close-without-all"},
    Name{NodeBug::kTrustAnyConfirmation, "trust-any-confirmation"},
    Name{NodeBug::kConfirmFromReceipt, "confirm-from-receipt"},
    Name{NodeBug::kStepUnconfirmed, "step-unconfirmed"},
    Name{NodeBug::kStepWithoutAbsent, "step-without-absent"},
    Name{NodeBug::kTrustStarvedClock, "trust-starved-clock"},
    Name{NodeBug::kCountStoreSilence, "count-store-silence"},
    Name{NodeBug::kCloseIsDeath, "close-is-death"},
    Name{NodeBug::kIgnoreClose, "ignore-close"},
    Name{NodeBug::kHeartbeatOfAnyIncarnation, "heartbeat-of-any-incarnation"},
    Name{NodeBug::kDeathOfAnyIncarnation, "death-of-any-incarnation"},
    Name{NodeBug::kConfirmOneself, "confirm-oneself"},
    Name{NodeBug::kCountExpelledObserver, "count-expelled-observer"},
    Name{NodeBug::kNeverWithdraw, "never-withdraw"},
    Name{NodeBug::kAwaitSecondForever, "await-second-forever"},
    Name{NodeBug::kIgnoreAccuser, "ignore-accuser"},
    Name{NodeBug::kYieldToDeaf, "yield-to-deaf"},
    Name{NodeBug::kObserveNoFurther, "observe-no-further"},
    Name{NodeBug::kJudgeOwnOutage, "judge-own-outage"},
    Name{NodeBug::kPutRoster, "put-roster"},
    Name{NodeBug::kSwapAgainUnread, "swap-again-unread"},
    Name{NodeBug::kListInKeyOrder, "list-in-key-order"},
    Name{NodeBug::kHeedExpelled, "heed-expelled"},
    Name{NodeBug::kNeverPause, "never-pause"},
    Name{NodeBug::kResumeUnread, "resume-unread"},
    Name{NodeBug::kLeaseFromAnswer, "lease-from-answer"},
    Name{NodeBug::kPauseForever, "pause-forever"},
    Name{NodeBug::kConfirmByOldRead, "confirm-by-old-read"},
    Name{NodeBug::kNeedStoreForDone, "need-store-for-done"},
    Name{NodeBug::kIgnoreMinRanks, "ignore-min-ranks"},
    Name{NodeBug::kReconnectForever, "reconnect-forever"},
    Name{NodeBug::kAdvanceAnyRoster, "advance-any-roster"},
    Name{NodeBug::kJoinAtAnyStage, "join-at-any-stage"},
    Name{NodeBug::kJoinUnheard, "join-unheard"},
    Name{NodeBug::kCountLeavers, "count-leavers"},
    Name{NodeBug::kLeaveAfterLoss, "leave-after-loss"},
    Name{NodeBug::kGrantAgain, "grant-again"},
    Name{NodeBug::kLeaseBeyondMemory, "lease-beyond-memory"},
    Name{NodeBug::kLeaseOnOneEpoch, "lease-on-one-epoch"},
    Name{NodeBug::kFailWhileLoading, "fail-while-loading"},
};
static_assert(kNames.size() + 1 == std::to_underlying(NodeBug::kCount), "every bug needs a name");

}  // namespace

const char* name_of(NodeBug bug) {
  const auto* const found = std::ranges::find(kNames, bug, &Name::first);
  return found == kNames.end() ? "none" : found->second;
}

}  // namespace concerto::sim
