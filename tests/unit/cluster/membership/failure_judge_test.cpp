// What a rank says when a run has failed: who is to blame, and each fact once.
#include "cluster/membership/failure_judge.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace concerto {
namespace {

using ::testing::IsEmpty;

/// The judge of rank 0, and what it says first.
class FailureJudgeTest : public ::testing::Test {
 protected:
  explicit FailureJudgeTest(JudgeOptions options = {}) : judge_(0, 3, std::move(options), Tick{0}) {}

  /// Empty: the run goes on.
  std::string says(Tick now) {
    std::vector<Effect> effects;
    if (!judge_.watch(
            now, {}, [] { return "in epoch 3, users"; }, effects))
      return "";
    verdict_ = std::get<FailRun>(effects.back());
    return verdict_.failure.message;
  }
  void beat(Rank rank, Tick now) { judge_.heard(rank, {1, 3, 7, 0, false}, now); }

  FailureJudge judge_;
  FailRun verdict_;
};

struct OnTwoMachines : FailureJudgeTest {
  static JudgeOptions options() {
    JudgeOptions options;
    options.hosts = {"host-a", "host-b", "host-b"};
    options.connect_within = Tick{3'000};
    return options;
  }
  OnTwoMachines() : FailureJudgeTest(options()) {}
};

TEST_F(FailureJudgeTest, ARankThatFallsSilentIsNamedAndOneThatIsHeardOfInTimeIsNot) {
  beat(1, Tick{2'000});
  beat(2, Tick{6'500});
  EXPECT_THAT(says(Tick{6'900}), IsEmpty());
  EXPECT_EQ(says(Tick{7'100}), "rank 1 is dead: no heartbeat for 5.1 s, while rank 0 was in epoch 3, users");
  EXPECT_EQ(verdict_.blamed, 1U);
}

TEST_F(FailureJudgeTest, WhatAnotherSaysIsTakenAsItIs) {
  const std::string said = "rank 1 is dead: no heartbeat for 5.1 s, while rank 2 was in epoch 3, users";
  judge_.gave_up(2, {{FailureKind::kLost, said}, 1});
  judge_.gave_up(1, {{FailureKind::kLost, "another story"}, 1});
  EXPECT_EQ(says(Tick{10}), said);
  EXPECT_EQ(verdict_.blamed, 1U);
}

TEST_F(FailureJudgeTest, ARankThatBlamesItselfIsNamed) {
  judge_.gave_up(2, {{FailureKind::kAborted, "training diverged"}, 2});
  EXPECT_EQ(says(Tick{10}), "rank 2 failed: training diverged");
}

TEST_F(FailureJudgeTest, AFailedCollectiveWaitsForEvidence) {
  std::vector<Effect> effects;
  judge_.collective_failed({FailureKind::kLost, "connection reset"}, {2}, "in epoch 3, users", Tick{1'000}, effects);
  EXPECT_TRUE(std::holds_alternative<AbortCollectives>(effects.at(0)));
  EXPECT_THAT(says(Tick{1'100}), IsEmpty());
  judge_.lost(1, "its lease in the store has ended");
  EXPECT_EQ(says(Tick{1'200}), "rank 1 is dead: its lease in the store has ended, while rank 0 was in epoch 3, users");
}

TEST_F(FailureJudgeTest, WithoutEvidenceAFailedCollectiveIsBlamedOnItsSuspect) {
  std::vector<Effect> effects;
  judge_.collective_failed({FailureKind::kLost, "connection reset"}, {2}, "in the result", Tick{1'000}, effects);
  for (const Rank rank : {1U, 2U}) beat(rank, Tick{4'000});
  EXPECT_THAT(says(Tick{6'900}), IsEmpty());
  EXPECT_EQ(says(Tick{7'000}),
            "rank 2 (connection closed) did not complete a collective operation while rank 0 was in the result: "
            "connection reset");
  EXPECT_EQ(verdict_.blamed, 2U);
}

TEST_F(FailureJudgeTest, AnUnchangedHeartbeatKeepsAWorkerAliveAndAFinishedWorkerNeedsNone) {
  judge_.finished(2);
  for (Tick now{0}; now <= Tick{60'000}; now += Tick{1'000}) {
    beat(1, now);
    ASSERT_THAT(says(now), IsEmpty());
  }
}

TEST_F(FailureJudgeTest, ALostStoreIsNamedAndNobodyIsBlamed) {
  judge_.store_lost("connection refused");
  EXPECT_EQ(says(Tick{10}), "the rendezvous store was lost while rank 0 was in epoch 3, users: connection refused");
  EXPECT_EQ(verdict_.blamed, kNoRank);
}

TEST_F(OnTwoMachines, WhoIsNotConnectedInTimeIsNamedWithWhatWasTried) {
  judge_.reached_at("10.0.0.1:4711");
  judge_.connected(2);
  EXPECT_THAT(says(Tick{2'900}), IsEmpty());
  EXPECT_EQ(
      says(Tick{3'000}),
      "rank 1 on host-b could not connect to rank 0 on host-a at 10.0.0.1:4711 within 3.0 s: no incoming connection");
  EXPECT_EQ(verdict_.blamed, kNoRank);
}

struct WithEtcd : FailureJudgeTest {
  static JudgeOptions options() {
    JudgeOptions options;
    options.store_silence = Tick{20'000};
    options.store = "etcd at e1";
    return options;
  }
  WithEtcd() : FailureJudgeTest(options()) {}

  /// For so many seconds the heartbeats of these ranks come; what is said first.
  std::string pass(int seconds, const std::vector<Rank>& beating, bool do_all_exchange = false) {
    for (int second = 0; second < seconds; ++second) {
      now_ += Tick{1'000};
      for (const Rank rank : beating) beat(rank, now_);
      if (do_all_exchange) judge_.exchanged(kNoRank);
      if (const std::string said = says(now_); !said.empty()) return said;
    }
    return "";
  }
  Tick now_{0};
};

TEST_F(WithEtcd, ItsSilenceIsNoRanksAndHasALimitOfItsOwn) {
  EXPECT_THAT(pass(20, {}), IsEmpty());
  EXPECT_EQ(
      pass(1, {}),
      "the rendezvous store was lost while rank 0 was in epoch 3, users: etcd at e1 has not responded for 21.0 s");
  EXPECT_EQ(verdict_.blamed, kNoRank);
}

TEST_F(WithEtcd, AfterItsSilenceRanksHaveTheirTimeToComeBackThoughLeasesHaveEnded) {
  EXPECT_THAT(pass(12, {}), IsEmpty());
  for (const Rank rank : {1U, 2U}) judge_.lost(rank, "its lease in the store has ended");
  EXPECT_THAT(pass(5, {0}), IsEmpty());
  EXPECT_THAT(pass(2, {0, 1}), ::testing::StartsWith("rank 2 is dead: its lease"));
}

TEST_F(WithEtcd, ARankThatExchangesLivesWhateverTheStoreSays) {
  judge_.heard(2, {1, 3, 7, 0, true}, now_);
  judge_.lost(2, "its lease in the store has ended");
  EXPECT_THAT(pass(100, {0, 1}, true), IsEmpty());
  EXPECT_THAT(pass(6, {0, 1}), ::testing::StartsWith("rank 2 is dead"));
}

TEST_F(WithEtcd, ARankThatIsToStopWaitsForTheOthersButNotForTheStore) {
  judge_.hurry();
  EXPECT_THAT(pass(10, {}, true), IsEmpty());
  EXPECT_THAT(pass(6, {}), ::testing::EndsWith("and neither have the other workers"));
}

TEST_F(WithEtcd, AStoreThatFaltersHidesNoStall) {
  std::string said;
  for (int second = 0; second < 100 && said.empty(); ++second) {
    const bool is_silent = second % 10 < 3;
    if (!is_silent) judge_.heard(2, {1, 3, 7, 0, true}, now_);
    said = is_silent ? pass(1, {}) : pass(1, {0, 1});
  }
  EXPECT_THAT(said, ::testing::StartsWith("rank 2 is stalled"));
}

TEST_F(WithEtcd, ARankThatStoodStillBlamesNobodyForIt) {
  now_ += Tick{100'000};
  EXPECT_THAT(pass(1, {}), IsEmpty());
  EXPECT_THAT(pass(10, {0, 1, 2}), IsEmpty());
}

TEST(FailureJudge, OfManyRanksEachJudgesTheNextTwo) {
  EXPECT_THAT(followed_ranks(1, 4), ::testing::ElementsAre(2, 3, 0));
  FailureJudge judge(1022, 1024, {}, Tick{0});
  std::vector<Effect> effects;
  const auto place = [] { return "training"; };
  for (const Rank rank : {1023U, 0U}) judge.heard(rank, {}, Tick{5'000});
  EXPECT_FALSE(judge.watch(Tick{9'000}, {}, place, effects));
  judge.heard(0, {}, Tick{10'000});
  ASSERT_TRUE(judge.watch(Tick{11'000}, {}, place, effects));
  EXPECT_EQ(std::get<FailRun>(effects.back()).blamed, 1023U);
}

TEST(FailureJudge, WhoConnectsSpeaksFirstAndSaysWhatItMet) {
  JudgeOptions options;
  options.connect_within = Tick{3'000};
  FailureJudge judge(1, 2, options, Tick{0});
  judge.not_reached(0, "10.0.0.1:4711", "10.0.0.1:4711: Connection refused");
  std::vector<Effect> effects;
  const auto place = [] { return "connecting"; };
  EXPECT_FALSE(judge.watch(Tick{2'600}, {}, place, effects));
  ASSERT_TRUE(judge.watch(Tick{2'700}, {}, place, effects));
  EXPECT_EQ(std::get<FailRun>(effects.back()).failure.message,
            "rank 1 could not connect to rank 0 at 10.0.0.1:4711 within 3.0 s: Connection refused");
}

}  // namespace
}  // namespace concerto
