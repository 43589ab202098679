// What the planted bugs are called.
#include "planted_names.hpp"

namespace concerto::sim {

const char* name_of(Bug bug) {
  switch (bug) {
    case Bug::kMergeTwice:
      return "merge-twice";
    case Bug::kAckBeforeStable:
      return "ack-before-stable";
    case Bug::kAckOfAnyHolder:
      return "ack-of-any-holder";
    case Bug::kLagOffByOne:
      return "lag-off-by-one";
    case Bug::kIgnorePutTerm:
      return "ignore-put-term";
    case Bug::kIgnoreFence:
      return "ignore-fence";
    case Bug::kReuseSequence:
      return "reuse-sequence";
    case Bug::kGrowSealed:
      return "grow-sealed";
    case Bug::kForgetFrontier:
      return "forget-frontier";
    case Bug::kAppendToQueue:
      return "append-to-queue";
    case Bug::kCompareSerials:
      return "compare-serials";
    case Bug::kRepairFromAnyone:
      return "repair-from-anyone";
    case Bug::kDropSealedEarly:
      return "drop-sealed-early";
    case Bug::kHideSealedEarly:
      return "hide-sealed-early";
    case Bug::kShowSealedLate:
      return "show-sealed-late";
    case Bug::kAcceptWhileTakingOver:
      return "accept-while-taking-over";
    case Bug::kTakeOverFirstAnswer:
      return "take-over-first-answer";
    case Bug::kTakeOverOwnCopy:
      return "take-over-own-copy";
    case Bug::kKeepOldSerial:
      return "keep-old-serial";
    case Bug::kIgnoreIncarnation:
      return "ignore-incarnation";
    case Bug::kForgetLostMessages:
      return "forget-lost-messages";
    case Bug::kWindowNeverFreed:
      return "window-never-freed";
    case Bug::kStaleAcknowledgement:
      return "stale-acknowledgement";
    case Bug::kClockOfFastest:
      return "clock-of-fastest";
    case Bug::kDropSealedUnseen:
      return "drop-sealed-unseen";
    case Bug::kForgetRedirect:
      return "forget-redirect";
    case Bug::kForgetOpen:
      return "forget-open";
    case Bug::kEqualIsDifferent:
      return "equal-is-different";
    case Bug::kStableBeforeStored:
      return "stable-before-stored";
    case Bug::kStoredIsNewest:
      return "stored-is-newest";
    case Bug::kSendBeforeStored:
      return "send-before-stored";
    case Bug::kRestoreWithoutFrontier:
      return "restore-without-frontier";
    case Bug::kContinueSequence:
      return "continue-sequence";
    case Bug::kTakeTorn:
      return "take-torn";
    case Bug::kNone:
    case Bug::kCount:
      return "none";
  }
  return "none";
}

const char* name_of(NodeBug bug) {
  switch (bug) {
    case NodeBug::kMissNobody:
      return "miss-nobody";
    case NodeBug::kSilenceOfTheIdle:
      return "silence-of-the-idle";
    case NodeBug::kBlameTheTeller:
      return "blame-the-teller";
    case NodeBug::kBlameFirstSuspect:
      return "blame-first-suspect";
    case NodeBug::kHideStop:
      return "hide-stop";
    case NodeBug::kForgetRefused:
      return "forget-refused";
    case NodeBug::kSayOldVersion:
      return "say-old-version";
    case NodeBug::kEndUnconnected:
      return "end-unconnected";
    case NodeBug::kBelieveStoreAlone:
      return "believe-store-alone";
    case NodeBug::kBlameRanksForStore:
      return "blame-ranks-for-store";
    case NodeBug::kNoTimeToReturn:
      return "no-time-to-return";
    case NodeBug::kAwaitStoreForever:
      return "await-store-forever";
    case NodeBug::kNone:
    case NodeBug::kCount:
      return "none";
  }
  return "none";
}

}  // namespace concerto::sim
