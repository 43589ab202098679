// What a worker says when its first connections fail.
#include "cluster/membership/failure_judge.hpp"

#include <gtest/gtest.h>

namespace concerto {
namespace {

TEST(FailureJudge, WhoIsNotConnectedInTimeIsNamedWithWhatWasTried) {
  FailureJudge judge(0, 3, {.connect_within = Tick{3'000}, .hosts = {"host-a", "host-b", "host-b"}}, Tick{0});
  judge.reached_at("10.0.0.1:4711");
  judge.connected(2);
  EXPECT_FALSE(judge.verdict(Tick{2'900}));
  const FailRun verdict = judge.verdict(Tick{3'000}).value();
  EXPECT_EQ(
      verdict.failure.message,
      "rank 1 on host-b could not connect to rank 0 on host-a at 10.0.0.1:4711 within 3.0 s: no incoming connection");
  EXPECT_EQ(verdict.blamed, kNoRank);
}

TEST(FailureJudge, WhoConnectsSpeaksFirstAndSaysWhatItMet) {
  FailureJudge judge(1, 2, {.connect_within = Tick{3'000}}, Tick{0});
  judge.not_reached(0, "10.0.0.1:4711", "10.0.0.1:4711: Connection refused");
  EXPECT_FALSE(judge.verdict(Tick{2'600}));
  EXPECT_EQ(judge.verdict(Tick{2'700}).value().failure.message,
            "rank 1 could not connect to rank 0 at 10.0.0.1:4711 within 3.0 s: Connection refused");
}

TEST(FailureJudge, TheFirstVerdictIsFinal) {
  FailureJudge judge(0, 2, {}, Tick{0});
  judge.decide({{FailureKind::kAborted, "training diverged"}, 0});
  judge.stopped("stopped");
  EXPECT_EQ(judge.verdict(Tick{1}).value().failure.message, "training diverged");
}

}  // namespace
}  // namespace concerto
