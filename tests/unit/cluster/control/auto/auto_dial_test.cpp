// The automatic choice over figures that the test makes up, and the meter that makes the real ones.
#include "cluster/control/auto/auto_dial.hpp"

#include <cstddef>
#include <limits>
#include <optional>
#include <string>
#include <vector>

#include <gtest/gtest.h>

namespace concerto {
namespace {

constexpr DialSetting kAutoStart{{{{Level::kBounded, 2}, {Level::kBounded, 2}}}, {16, 16}};

/// Four ranks whose sweeps take a second; each wish holds at once.
struct SteeredRun {
  explicit SteeredRun(AutoDialOptions options = {.start = kAutoStart, .epochs = 1'000'000}) : dial(options) {
    dial.set_members({0, 1, 2, 3});
    figures.compute = {options.is_adding ? 0.0 : 0.5, options.is_adding ? 1.0 : 0.5};
  }

  void go(double seconds, double tick = 0.25) {
    for (const double end = now.seconds + seconds; now.seconds < end;) {
      now.progress = now.seconds += tick;
      figures.sweeps += tick;
      RankFigures slow = figures;
      for (double& half_sweep : slow.compute) half_sweep *= slowness;
      for (Rank r = 0; r < 4; ++r) dial.heard(r, r == 3 ? slow : figures, now.seconds);
      const auto wish = dial.decide(now);
      if (!wish) continue;
      last = *wish;
      figures.sweeps = 0.0;
      dial.follow({last, ++figures.setting, now.seconds});
    }
  }
  [[nodiscard]] std::string level() const { return describe(DialSetting{last.setting.levels}); }
  [[nodiscard]] SweepClock changes() const { return figures.setting; }

  AutoDial dial;
  RankFigures figures;
  double slowness = 1.0;  ///< of rank 3
  AutoMoment now;
  DialWish last{kAutoStart, DialCause::kAuto, ""};
};

TEST(AutoDial, LeavesASlowRankBehindBeforeAnybodyWaits) {
  SteeredRun run;
  run.slowness = 3.0;
  run.go(1.5);
  EXPECT_EQ(run.level(), "eventual");
  EXPECT_EQ(run.last.reason,
            "rank 3 takes 3.0 s per sweep and the other workers take 1.0 s, so one epoch of progress should take 1.5 s "
            "instead of 3.0 s");
}

TEST(AutoDial, NeitherASmallGainNorAShortOneChangesAnything) {
  SteeredRun run;
  for (int i = 0; i < 20; ++i) {
    run.slowness = 1.1;
    run.go(10);
    run.slowness = 3.0;
    run.go(0.25);
  }
  EXPECT_EQ(run.changes(), 0U);
}

TEST(AutoDial, DecidesNothingWhileAMemberIsSilent) {
  SteeredRun run;
  run.slowness = 3.0;
  run.dial.set_members({0, 1, 2, 3, 4});
  run.go(10);
  EXPECT_EQ(run.changes(), 0U);
}

TEST(AutoDial, BoundsTheTableThatDriftsWhileTheNetworkIsVerySlow) {
  SteeredRun run;
  run.slowness = 3.0;
  run.go(5);
  run.figures.delay = 9.0;
  run.figures.drift = {0.001, 0.1};
  run.go(20);
  EXPECT_EQ(run.level(), "items bounded (max_lag 2), users eventual");
  run.figures.delay = 0.0;
  run.go(2);
  EXPECT_EQ(run.level(), "eventual");
  EXPECT_EQ(run.changes(), 3U);
}

TEST(AutoDial, WidensTheLagOfTheTableThatIsWaitedFor) {
  SteeredRun run;
  run.figures.delay = 1.4;
  run.figures.waiting = {0.3, 0.0};
  run.go(20);
  EXPECT_EQ(run.level(), "items bounded (max_lag 2), users bounded (max_lag 4)");
}

TEST(AutoDial, TakesBackStrongWhereRanksWaitLongerThanPredicted) {
  SteeredRun run({.start = kAutoStart, .epochs = 100, .is_adding = true});
  run.figures.damped = 0.6;
  run.go(10);
  EXPECT_EQ(run.level(), "strong");
  run.figures.waiting = {0.0, 1.0};
  run.go(2);
  EXPECT_EQ(run.level(), "eventual");
}

TEST(AutoDial, ADayOfSwingingConditionsMakesFewChanges) {
  SteeredRun run({.start = kAutoStart, .epochs = 1'000'000, .is_adding = true});
  run.figures.damped = 0.6;
  for (int minute = 0; minute < 24 * 60; ++minute) {
    run.slowness = minute % 2 == 0 ? 1.0 : 5.0;
    run.go(60, 6);
  }
  EXPECT_GT(run.changes(), 20U);
  EXPECT_LT(run.changes(), 100U);
}

TEST(AutoDial, KeepsFewerStepsOnlyOnTheTableWhereTheyPaid) {
  SteeredRun run({.start = kAutoStart, .epochs = 100, .has_step_overhead = true});
  run.go(2);
  EXPECT_EQ(run.last.setting.steps[0], 4U);
  run.figures.compute[1] = 0.4;
  run.go(50);
  EXPECT_EQ(run.last.setting.steps[0], 16U);
  EXPECT_EQ(run.last.setting.steps[1], 4U);
  EXPECT_EQ(run.changes(), 2U);
}

TEST(AutoDial, SgdKeepsItsStepsInTheFirstEpochsAndWhileRanksAreApart) {
  SteeredRun run({.start = kAutoStart, .epochs = 100, .is_adding = true, .has_step_overhead = true});
  run.go(3);
  run.figures.lag = 2.0;
  run.go(10);
  EXPECT_EQ(run.changes(), 0U);
  run.figures.lag = 0.0;
  run.go(1);
  EXPECT_EQ(run.last.setting.steps[1], 8U);
}

TEST(AutoDial, StepsStaySmallEnoughForTheWindow) {
  SteeredRun run({.start = kAutoStart, .epochs = 100, .has_step_overhead = true, .window_bytes = 1000});
  run.figures.bytes = 3 * 7000;
  run.go(2);
  EXPECT_EQ(run.last.setting.steps[0], 7U);
}

TEST(AutoDial, EndsStrongOnlyAfterStaleReadsAndWhileTheLossFalls) {
  const auto last_level = [](double lag, double fall) {
    SteeredRun run({.start = kAutoStart, .epochs = 40});
    run.figures.lag = lag;
    for (int epoch = 0; epoch < 40; ++epoch) {
      EXPECT_TRUE(epoch > 35 || run.changes() == 0);
      run.now.loss = 1.0 - epoch * fall;
      run.go(1);
    }
    return run.level();
  };
  EXPECT_EQ(last_level(2.0, 1e-3), "strong");
  EXPECT_EQ(last_level(0.5, 1e-3), "bounded (max_lag 2)");
  EXPECT_EQ(last_level(2.0, 1e-6), "bounded (max_lag 2)");
}

TEST(AutoDial, ARisingLossMakesTheRunStrongForAWhile) {
  SteeredRun run;
  run.slowness = 3.0;
  for (const double loss : {2.0, 1.0, 1.1, 1.2, 0.9}) {
    run.now.loss = loss;
    run.go(2);
  }
  EXPECT_EQ(run.level(), "strong");
  EXPECT_EQ(run.last.reason, "the loss rose from 1 to 1.2");
  run.go(10);
  EXPECT_EQ(run.level(), "eventual");
}

TEST(RankMeter, PredictsASweepFromOneStepAndFollowsAChangeOfPace) {
  RankMeter meter;
  const StepSample step{.table = Side::kItems, .work = 1.0, .own_work = {20.0, 10.0}};
  meter.stepped(step, 0.1);
  EXPECT_DOUBLE_EQ(meter.figures().sweep_seconds(), 3.0);
  for (int i = 0; i < 50; ++i) meter.stepped(step, i < 30 ? 0.1 : 0.3);
  EXPECT_NEAR(meter.figures().compute[1], 3.0, 0.05);
}

TEST(RankMeter, WaitingIsOfTheSettingThatHolds) {
  RankMeter meter;
  StepSample step{.table = Side::kItems, .work = 1.0, .own_work = {0.0, 10.0}};
  for (int i = 0; i < 200; ++i) {
    meter.stepped(step, 0.1);
    meter.waited(Side::kItems, 0.05);
  }
  EXPECT_NEAR(meter.figures().waiting[1], 0.5, 0.01);
  step.setting = 21;
  meter.stepped(step, 0.1);
  meter.waited(Side::kItems, 9.0);
  EXPECT_EQ(meter.figures().waiting[1], 0.0);
}

TEST(RankFigures, WhateverIsParsedIsWhatWouldBeSent) {
  RankFigures figures{7, 1.5, {2, 3}, {4, 5}, {6, 7}, 8, 9, 10, 0.5};
  const std::vector<std::byte> bytes = encode_rank_figures(figures);
  EXPECT_EQ(parse_rank_figures(bytes), figures);
  for (std::size_t bit = 0; bit < bytes.size() * 8; ++bit) {
    std::vector<std::byte> other = bytes;
    other[bit / 8] ^= std::byte{1} << bit % 8;
    const auto parsed = parse_rank_figures(other);
    EXPECT_TRUE(!parsed || encode_rank_figures(*parsed) == other) << bit;
    other.resize(bit);
    EXPECT_TRUE(bit == bytes.size() || !parse_rank_figures(other)) << bit;
  }
  figures.drift = {std::numeric_limits<double>::quiet_NaN(), std::numeric_limits<double>::infinity()};
  EXPECT_TRUE(parse_rank_figures(encode_rank_figures(figures)));
}

}  // namespace
}  // namespace concerto
