// When an operator is told that a request is done, refused or overtaken.
#include "cluster/client/request_tracker.hpp"

#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "comm/run_keys.hpp"

namespace concerto {
namespace {

class RequestTrackerTest : public ::testing::Test {
 protected:
  RequestTrackerTest() {
    roster_.stage = RunStage::kTraining;
    roster_.members = {{0, 1}, {1, 1}, {2, 1}};
  }
  /// Empty while nothing is decided.
  std::string told(const StoreEntry& entry) { return tracker_.process_entry(entry).value_or(RequestOutcome{}).message; }
  std::string after(RosterChange change, Rank subject = kNoRank, const std::string& evidence = "") {
    roster_.formed = ++roster_.epoch;
    roster_.change = change;
    roster_.subject = {subject, 1};
    roster_.evidence = evidence;
    if (change == RosterChange::kLost || change == RosterChange::kLeft) std::erase(roster_.members, roster_.subject);
    return told({run_keys::roster(roster_.epoch), encode_roster(roster_)});
  }

  Roster roster_;
  RequestTracker tracker_{"mine"};
};

TEST_F(RequestTrackerTest, ALeaveIsDoneWhenItsOwnRankHasLeft) {
  EXPECT_EQ(after(RosterChange::kLeaving, 2, "another's"), "");
  EXPECT_EQ(after(RosterChange::kLeaving, 1, "mine"), "");
  EXPECT_EQ(after(RosterChange::kLeft, 2), "");
  EXPECT_EQ(told({run_keys::answer("mine"), "it is leaving already"}), "");
  EXPECT_EQ(after(RosterChange::kLeft, 1), "rank 1 has left");
}

TEST_F(RequestTrackerTest, ALossIsNoLeave) {
  EXPECT_EQ(after(RosterChange::kLeaving, 1, "mine"), "");
  EXPECT_EQ(after(RosterChange::kLost, 1, "killed"), "rank 1 was lost before it had handed over its blocks: killed");
}

TEST_F(RequestTrackerTest, ALossMayCallALeaveOff) {
  roster_.members[0].is_leaving = true;
  EXPECT_EQ(after(RosterChange::kLeaving, 0, "mine"), "");
  EXPECT_EQ(after(RosterChange::kLost, 2), "");
  roster_.members[0].is_leaving = false;
  EXPECT_EQ(after(RosterChange::kLost, 1), "rank 0 cannot leave: the run needs it because rank 1 was lost");
}

TEST_F(RequestTrackerTest, ARollbackIsDoneWhenTrainingGoesOnAfterIt) {
  const StoreEntry earlier{run_keys::roster(1), encode_roster(roster_)};
  roster_.stage = RunStage::kStarting;
  roster_.snapshot = "000002-epoch-4";
  EXPECT_EQ(after(RosterChange::kRolledBack, kNoRank, "mine"), "");
  EXPECT_EQ(after(RosterChange::kLost, 1), "");
  EXPECT_EQ(told(earlier), "");
  roster_.stage = RunStage::kTraining;
  EXPECT_EQ(after(RosterChange::kAdvanced), "rolled back to 000002-epoch-4");
}

TEST_F(RequestTrackerTest, ItsOwnAnswerAndTheEndOfTheRunDecideToo) {
  EXPECT_EQ(told({run_keys::answer("mine too"), "no"}), "");
  EXPECT_EQ(told({run_keys::answer("mine"), "no"}), "no");
  EXPECT_EQ(told({std::string(run_keys::kFailure), "full disk"}), "the job has failed: full disk");
  roster_.stage = RunStage::kDone;
  EXPECT_EQ(after(RosterChange::kAdvanced), "the run ended before the request was completed");
}

}  // namespace
}  // namespace concerto
