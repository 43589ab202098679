// Costs and effects of changes, from steps of known lengths.
#include "cluster/control/level_change/level_change_meter.hpp"

#include <array>

#include <gtest/gtest.h>

namespace concerto {
namespace {

/// A rank whose sweeps are one step of a second.
struct MeteredRank {
  void sweep(SweepClock first, SweepClock last, double blocked_before) {
    for (SweepClock clock = first; clock <= last; ++clock) {
      now = {now.seconds + blocked_before, now.blocked_seconds + blocked_before};
      meter.step_begins(clock, now);
      now.seconds += 1.0;
      meter.step_ends(true, now);
    }
  }
  LevelChangeMeter meter;
  LevelChangeMeter::MeterReading now;
};

TEST(LevelChangeMeter, ComparesTheSweepsNextToAChangeAndBooksTheWaitApart) {
  MeteredRank rank;
  rank.sweep(1, 10, 9.0);
  rank.meter.record_change(3, 21);
  rank.sweep(11, 20, 3.0);
  rank.sweep(21, 21, 0.5);
  rank.sweep(22, 28, 0.0);
  rank.sweep(29, 40, 9.0);
  const LevelChangeMeasurement measure = rank.meter.measurement(3);
  EXPECT_EQ(measure.cost_seconds, 0.5);
  EXPECT_EQ(measure.before.seconds, 32.0);
  EXPECT_EQ(measure.before.blocked_seconds, 24.0);
  EXPECT_EQ(measure.after.sweeps, 8U);
  EXPECT_EQ(measure.after.seconds, 8.0);
}

TEST(LevelChangeMeter, CountsAHoldBeforeAnEarlierSweepAndOutlivesARollback) {
  MeteredRank rank;
  rank.sweep(1, 2, 0.0);
  rank.meter.record_hold();
  rank.meter.record_change(3, 5);
  rank.meter.record_change(4, 9);
  rank.sweep(3, 3, 2.0);
  rank.sweep(4, 6, 0.25);
  rank.meter.restart();
  rank.sweep(1, 20, 0.0);
  EXPECT_EQ(rank.meter.measurement(3).cost_seconds, 2.25);
  EXPECT_EQ(rank.meter.measurement(3).after.sweeps, 2U);
  EXPECT_LT(rank.meter.measurement(4).cost_seconds, 0.0) << "it never held";
}

TEST(LevelChangeMeter, AveragesRatesOverTheRanksThatWereThere) {
  MeteredRank newcomer;
  newcomer.meter.record_change(3, 5);
  newcomer.sweep(30, 40, 7.0);
  const std::array by_rank{newcomer.meter.measurement(3), LevelChangeMeasurement{1.0, {3, 1.0, 0.5}, {}},
                           LevelChangeMeasurement{2.0, {1, 1.0, 0.0}, {}}};
  LevelChangeFacts facts;
  combine_level_measurements(by_rank, facts);
  EXPECT_EQ(facts.cost_seconds, 1.5);
  EXPECT_EQ(facts.before.value_or(SweepSpeed{}).epoch_seconds, 0.5);
  EXPECT_EQ(facts.before.value_or(SweepSpeed{}).blocked_share, 0.25);
  EXPECT_FALSE(facts.after);
}

}  // namespace
}  // namespace concerto
