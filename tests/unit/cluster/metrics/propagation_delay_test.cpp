// The arithmetic of consistency metrics: shares of lags, and quantiles of durations.
#include "cluster/metrics/propagation_delay.hpp"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace concerto {
namespace {

using namespace std::chrono_literals;
using testing::ElementsAre;
using testing::IsEmpty;

TEST(SharesAtMost, AddUpToOne) {
  EXPECT_THAT(shares_at_most(std::vector<std::uint64_t>{6, 0, 2}), ElementsAre(0.75, 0.75, 1.0));
  EXPECT_THAT(shares_at_most(std::vector<std::uint64_t>{1, 1, 1}), ElementsAre(1.0 / 3, 2.0 / 3, 1.0));
  EXPECT_THAT(shares_at_most(std::vector<std::uint64_t>{5}), ElementsAre(1.0));
  EXPECT_THAT(shares_at_most(std::vector<std::uint64_t>{0}), ElementsAre(0.0)) << "nothing was read";
  EXPECT_THAT(shares_at_most({}), IsEmpty());
}

/// What a quantile of one duration may be.
auto from_to_a_bucket_more(double ms) {
  return testing::AllOf(testing::Ge(ms), testing::Le(ms * 1.0443));
}

TEST(DurationHistogram, QuantilesAreNeverBelowAndAtMostABucketAbove) {
  for (const auto duration : {1us, 2us, 777us, 1'000us, 123'456us, 3'600'000'000us}) {
    DurationHistogram histogram;
    histogram.add(duration);
    const double ms = std::chrono::duration<double, std::milli>(duration).count();
    for (const double share : {0.01, 0.5, 1.0}) {
      EXPECT_THAT(*histogram.quantile_ms(share), from_to_a_bucket_more(ms)) << duration.count() << " us";
    }
  }
}

TEST(DurationHistogram, AQuantileIsTheLeastThatSoManyDoNotExceed) {
  DurationHistogram histogram;
  EXPECT_EQ(histogram.quantile_ms(0.5), std::nullopt);
  for (int i = 1; i <= 100; ++i) histogram.add(i * 1ms);
  EXPECT_EQ(histogram.samples(), 100U);
  EXPECT_THAT(*histogram.quantile_ms(0.5), from_to_a_bucket_more(50.0));
  EXPECT_THAT(*histogram.quantile_ms(0.99), from_to_a_bucket_more(99.0));
  DurationHistogram slow;
  for (int i = 0; i < 300; ++i) slow.add(1s);
  histogram.add(slow);
  EXPECT_EQ(histogram.samples(), 400U);
  EXPECT_THAT(*histogram.quantile_ms(0.25), from_to_a_bucket_more(100.0));
  EXPECT_THAT(*histogram.quantile_ms(0.26), from_to_a_bucket_more(1000.0));
}

TEST(DurationHistogram, WhatIsBeyondItsScaleIsAtItsEnds) {
  DurationHistogram histogram;
  histogram.add(-5ms);
  histogram.add(0ns);
  EXPECT_LE(*histogram.quantile_ms(1.0), 0.00105);
  histogram.add(24h * 365);
  EXPECT_GT(*histogram.quantile_ms(1.0), 12.0 * 86'400'000);
  EXPECT_EQ(histogram.samples(), 3U);
}

}  // namespace
}  // namespace concerto
