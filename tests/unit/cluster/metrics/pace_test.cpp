// Paced steps, by clocks of the test's own.
#include "cluster/metrics/pace.hpp"

#include <chrono>
#include <stdexcept>
#include <vector>

#include <gtest/gtest.h>

namespace concerto {
namespace {

using std::chrono::milliseconds;
using std::chrono::nanoseconds;

struct PaceTest : ::testing::Test {
  nanoseconds now{0};
  nanoseconds cpu{0};
  nanoseconds oversleep{0};
  EmulationConfig emulation{.pace = 2.5, .slow_ranks = 1, .slow_factor = 3.0, .slow_share = 1.0, .seed = 7};

  Pace pace(Rank rank) {
    return Pace(emulation, rank, 4,
                {[this] { return now; }, [this] { return cpu; }, [this](nanoseconds time) { now = time + oversleep; }});
  }
  /// Work that takes so long, and how long the step lasts.
  nanoseconds step(Pace& pace, nanoseconds wall, nanoseconds its_cpu) {
    const nanoseconds begin = now;
    pace.step(1, Side::kItems, [&] {
      now += wall;
      cpu += its_cpu;
    });
    return now - begin;
  }
};

TEST_F(PaceTest, AStepLastsAMultipleOfItsCpuTime) {
  Pace fast = pace(0);
  EXPECT_EQ(step(fast, milliseconds(12), milliseconds(10)), milliseconds(25));
  EXPECT_DOUBLE_EQ(fast.held_seconds(), 0.013);
  EXPECT_EQ(fast.error(), 0.0);
}

TEST_F(PaceTest, AWaitForOtherWorkersIsNoErrorAndDoesNotShortenTheNextStep) {
  Pace fast = pace(0);
  fast.step(1, Side::kItems, [&] {
    now += milliseconds(110);
    cpu += milliseconds(10);
    fast.add_wait(milliseconds(100));
  });
  EXPECT_EQ(now, milliseconds(125));
  EXPECT_EQ(step(fast, milliseconds(12), milliseconds(10)), milliseconds(25));
  EXPECT_EQ(fast.error(), 0.0);
}

TEST_F(PaceTest, PausesHaveTheirLengthFillTheirShareAndDifferBetweenWorkers) {
  emulation.pause_seconds = 2.0;
  std::vector<std::vector<nanoseconds>> ends(2);
  for (const Rank rank : {0U, 1U}) {
    Pace paused = pace(rank);
    now = {};
    while (now < std::chrono::seconds(100)) {
      const double lasted = std::chrono::duration<double>(step(paused, milliseconds(10), milliseconds(10))).count();
      if (lasted < 0.026) continue;
      EXPECT_NEAR(lasted, 2.025, 1e-6);
      ends[rank].push_back(now);
    }
    EXPECT_EQ(ends[rank].size(), 10U);
    EXPECT_EQ(paused.error(), 0.0);
  }
  EXPECT_NE(ends[0], ends[1]);
  const double end = std::chrono::duration<double>(ends[0][0]).count();
  EXPECT_NEAR(with_pauses(emulation, 0, end - 0.5, 0.1), 0.6, 0.03)
      << "a step that begins in a pause waits for its end";
}

TEST_F(PaceTest, ASlowRanksStepsLastLongerInTheShareOfHalfSweepsThatIsDrawn) {
  Pace slow = pace(3);
  EXPECT_EQ(step(slow, milliseconds(10), milliseconds(10)), milliseconds(75));
  EXPECT_EQ(slowness(emulation, 2, 4, 1, Side::kItems), 1.0);

  emulation.slow_ranks = 4;
  emulation.slow_share = 0.1;
  int drawn = 0;
  int differing = 0;
  for (std::uint32_t sweep = 1; sweep <= 1000; ++sweep) {
    const double one = slowness(emulation, 0, 4, sweep, Side::kUsers);
    EXPECT_EQ(one, slowness(emulation, 0, 4, sweep, Side::kUsers));
    drawn += one == 3.0 ? 1 : 0;
    differing += one != slowness(emulation, 1, 4, sweep, Side::kUsers) ? 1 : 0;
  }
  EXPECT_NEAR(drawn, 100, 40);
  EXPECT_GT(differing, 80);  // ranks are slow at different times
}

TEST_F(PaceTest, WhatAStepIsLateByTheNextIsShorterBy) {
  Pace fast = pace(0);
  EXPECT_EQ(step(fast, milliseconds(30), milliseconds(10)), milliseconds(30));  // 5 too many
  EXPECT_DOUBLE_EQ(fast.error(), 0.005 / 0.025);
  EXPECT_EQ(step(fast, milliseconds(10), milliseconds(10)), milliseconds(20));
  EXPECT_EQ(step(fast, milliseconds(10), milliseconds(10)), milliseconds(25));
  EXPECT_DOUBLE_EQ(fast.error(), 0.005 / 0.075);
  oversleep = milliseconds(1);
  EXPECT_EQ(step(fast, milliseconds(10), milliseconds(10)), milliseconds(26));
  EXPECT_EQ(step(fast, milliseconds(10), milliseconds(10)), milliseconds(25));
}

TEST_F(PaceTest, AnInterruptionCountsAsAnErrorButIsNotMadeUp) {
  Pace fast = pace(0);
  oversleep = milliseconds(1500);
  EXPECT_EQ(step(fast, milliseconds(10), milliseconds(10)), milliseconds(1525));
  oversleep = milliseconds(0);
  EXPECT_EQ(step(fast, milliseconds(10), milliseconds(10)), milliseconds(25));
  EXPECT_DOUBLE_EQ(fast.error(), 1.5 / 0.05);
}

TEST_F(PaceTest, WithoutAPaceAStepLastsAsLongAsItTakes) {
  emulation = {};
  Pace none = pace(3);
  EXPECT_EQ(step(none, milliseconds(12), milliseconds(10)), milliseconds(12));
  EXPECT_EQ(none.held_seconds(), 0.0);
}

TEST_F(PaceTest, AFailureOfTheWorkPasses) {
  Pace fast = pace(0);
  EXPECT_THROW(fast.step(1, Side::kItems, [] { throw std::runtime_error("no"); }), std::runtime_error);
}

TEST_F(PaceTest, EachPhaseHasItsOwnSlowRanks) {
  emulation.phases = {{1.0, 2, 5.0, 1.0, 0U}, {2.0}, {3.0, 9, 2.0}};
  const auto factors = [&](double seconds) {
    std::vector<double> all;
    for (Rank rank = 0; rank < 5; ++rank) all.push_back(slowness(emulation, rank, 4, 1, Side::kItems, seconds));
    return all;
  };
  EXPECT_EQ(factors(0.9), (std::vector<double>{1, 1, 1, 3, 1}));
  EXPECT_EQ(factors(1.0), (std::vector<double>{5, 5, 1, 1, 1}));
  EXPECT_EQ(factors(2.5), (std::vector<double>{1, 1, 1, 1, 1}));
  EXPECT_EQ(factors(1e9), (std::vector<double>{2, 2, 2, 2, 1}));
}

TEST_F(PaceTest, PhasesCountFromTheFirstStepAndCostTheSameHoweverWorkIsCut) {
  emulation.phases = {{0.3}, {0.5, 1, 2.0}};
  for (const int steps : {1, 4, 25}) {
    Pace slow = pace(3);
    now += milliseconds(5000);
    nanoseconds took{0};
    for (int k = 0; k < steps; ++k) took += step(slow, milliseconds(200 / steps), milliseconds(200 / steps));
    // Of 0.5 s of paced work 0.1 are done after 0.3 s, and 0.3 after 0.5 s; the rest takes 0.4 s.
    EXPECT_NEAR(std::chrono::duration<double>(took).count(), 0.9, 1e-6) << steps;
  }
}

TEST_F(PaceTest, ARankThatJoinsIsInThePhaseOfTheOthers) {
  emulation.phases = {{10.0, 1, 2.0}};
  Pace late = pace(3);
  late.set_elapsed(9.0);
  now += milliseconds(1500);
  EXPECT_EQ(step(late, milliseconds(10), milliseconds(10)), milliseconds(50));
}

}  // namespace
}  // namespace concerto
