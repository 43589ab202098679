// The measurements of the workers at a relaxed level become one report, which is the same on all.
#include "cluster/metrics/relaxed_meter.hpp"

#include <array>
#include <cstddef>
#include <memory>
#include <vector>

#include <gmock/gmock.h>

#include "monitor/worker_meter.hpp"
#include "support/thread_team.hpp"

namespace concerto {
namespace {

using testing::ElementsAre;
using testing::Pair;

class RelaxedMeterTest : public testing::Test {
 protected:
  RelaxedMeter meter_with(double sample_seconds, monitor::WorkerMeter* live = nullptr) {
    return {[this] { return now; }, sample_seconds, live};
  }
  static PeerMessage message_of(RoundKind kind, std::size_t bytes) {
    return {{}, Piece{.payload = std::make_shared<std::vector<std::byte>>(bytes), .slot = {.kind = kind}}};
  }
  const std::array<ReplicationFacts, 2>& gathered() {
    test::run_as_team(2,
                      [this](const data::Team& team) { meters.at(team.index()).gather(team, facts.at(team.index())); });
    return facts;
  }

  double now = 0.0;
  std::array<RelaxedMeter, 2> meters{meter_with(1.0), meter_with(1.0)};
  std::array<ReplicationFacts, 2> facts;
};

TEST_F(RelaxedMeterTest, AddsUpWhatTheWorkersHaveMeasured) {
  meters[0].record_figures({.lags = {4, 1}, .delays = {0.001}, .held_seconds = 0.25, .longest_absence = 0.5});
  meters[0].record_figures({.lags = {1}, .delays = {}, .held_seconds = 0.25, .longest_absence = 0.25});
  meters[1].record_figures({.lags = {2, 0, 0, 4}, .delays = {0.1, 0.1, 0.1}, .held_seconds = 0.375});
  meters[0].record_message(message_of(RoundKind::kRows, 100), 7);
  meters[0].record_message({}, 3);
  meters[1].record_message(message_of(RoundKind::kSamples, 11), 7);
  meters[1].record_message(message_of(RoundKind::kPartialSums, 5), 7);
  facts[0].seconds = 0.5;
  facts[1].seconds = facts[1].compute_seconds = 3.0;
  for (const ReplicationFacts& report : gathered()) {
    const ConsistencyMetrics& metrics = report.consistency.value();
    EXPECT_THAT(metrics.lags, ElementsAre(7, 1, 0, 4));
    EXPECT_THAT(metrics.blocked_seconds, ElementsAre(0.5, 0.0));
    EXPECT_THAT(metrics.compute_seconds, ElementsAre(0.0, 3.0));
    EXPECT_THAT(metrics.bytes_by_kind, ElementsAre(Pair("rows", 111), Pair("sums", 5), Pair("status", 24)));
    EXPECT_EQ(metrics.propagation_samples, 4U);
    EXPECT_NEAR(metrics.propagation_p50_ms.value(), 100.0, 4.5);
    EXPECT_THAT(metrics.consistency_index, ElementsAre());
    EXPECT_EQ(report.sentinel.stopped_seconds, 0.5);
    EXPECT_EQ(report.sentinel.longest_ms, 500.0);
  }
}

TEST_F(RelaxedMeterTest, TheIndexIsOneMinusTheLargestDriftOfAnIntervalAveragedOverTheWorkers) {
  meters[0].record_drift(0.5);
  meters[0].record_drift(0.25);
  meters[1].record_drift(0.0);
  now = 2.5;
  meters[1].record_drift(3.0);
  for (const ReplicationFacts& report : gathered()) {
    EXPECT_THAT(report.consistency.value().consistency_index,
                ElementsAre(Pair(0.0, 0.75), Pair(1.0, 1.0), Pair(2.0, 0.5)));
    EXPECT_EQ(report.sentinel.peak_drift, 3.0);
  }
}

TEST_F(RelaxedMeterTest, ALongJobGetsLongerIntervalsAndKeepsItsLargestDrifts) {
  for (int second = 0; second < 1'000; ++second) {
    now = second;
    meters[0].record_drift(second == 5 ? 0.5 : 0.0);
    if (second < 100) meters[1].record_drift(second == 6 ? 0.25 : 0.0);
  }
  for (const ReplicationFacts& report : gathered()) {
    const auto& index = report.consistency.value().consistency_index;
    ASSERT_EQ(index.size(), 250U);
    EXPECT_THAT(index[1], Pair(4.0, 0.625));
    EXPECT_THAT(index.back(), Pair(996.0, 1.0));
  }
}

TEST_F(RelaxedMeterTest, WithoutAnIntervalThereIsNoIndex) {
  meters = {meter_with(0.0), meter_with(0.0)};
  meters[1].record_drift(0.5);
  EXPECT_THAT(gathered()[0].consistency.value().consistency_index, ElementsAre());
  EXPECT_EQ(facts[0].sentinel.peak_drift, 0.5);
}

TEST_F(RelaxedMeterTest, ASynchronizationLastsFromTheFirstCallToTheBarrier) {
  meters[0].end_synchronization();
  now = 1.0;
  meters[1].begin_synchronization(0.25);
  now = 1.25;
  meters[1].begin_synchronization(0.5);
  now = 1.5;
  meters[1].end_synchronization();
  now = 2.0;
  meters[1].end_synchronization();
  meters[0].begin_synchronization(0.125);
  for (const ReplicationFacts& report : gathered()) {
    EXPECT_EQ(report.sentinel.synchronization_count, 2U);
    EXPECT_THAT(report.sentinel.synchronizations,
                ElementsAre(testing::FieldsAre(1.0, 0.25, 500.0), testing::FieldsAre(2.0, 0.125, testing::Lt(0.0))));
  }
}

TEST_F(RelaxedMeterTest, TellsTheLiveMeterTheStalenessAndTheIndex) {
  monitor::WorkerMeter live(100, 1);
  RelaxedMeter meter = meter_with(1.0, &live);
  meter.record_figures({.lags = {5, 0, 1}, .delays = {}});
  meter.record_drift(0.25);
  EXPECT_EQ(live.take_report().staleness, 2U);
  EXPECT_EQ(live.take_report().consistency, 0.75);
}

}  // namespace
}  // namespace concerto
