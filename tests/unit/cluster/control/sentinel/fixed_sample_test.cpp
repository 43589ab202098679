// What the watcher makes of the ranks' copies of its sample.
#include "cluster/control/sentinel/fixed_sample.hpp"

#include <vector>

#include <gtest/gtest.h>

namespace concerto {
namespace {

TEST(FixedSample, CopiesAreComparedWithEachRowsOwner) {
  const FixedSample sample{{7}, {9}, {{0, 0, 12.0}}, 1, true};
  // Rank 0 owns the item, rank 2 the user, of which nobody reads a copy.
  const std::vector<std::vector<float>> copies{{3, 4, 0, 0}, {}, {3, 3, 2, 1}};
  const Divergence divergence = compare_copies(sample, copies, std::vector<Rank>{0, 2}, 1);
  EXPECT_DOUBLE_EQ(divergence.index, 0.9);
  EXPECT_EQ(divergence.loss, 1.0);
  EXPECT_EQ(divergence.loss_gap, 3.0);
  EXPECT_EQ(divergence.least_consistent_rank, 2U);
  EXPECT_EQ(divergence.highest_loss_rank, 2U);
}

TEST(FixedSample, EitherThresholdRaisesTheAlarmButNotForVersionsInFlight) {
  const SentinelConfig limits{.max_drift = 0.05, .within_ms = 2000, .max_loss_gap = 0.1};
  EXPECT_EQ(check_divergence({.index = 0.94}, 0.5, limits).cause, AlarmCause::kIndex);
  EXPECT_EQ(check_divergence({.index = 0.96, .loss_gap = 0.11}, 0.5, limits).cause, AlarmCause::kLoss);
  EXPECT_EQ(check_divergence({.index = 0.96, .loss_gap = 0.09}, 9.0, limits).cause, AlarmCause::kNone);
  EXPECT_EQ(check_divergence({.index = 0.2, .loss_gap = 5.0}, 0.4, limits).cause, AlarmCause::kNone);
}

}  // namespace
}  // namespace concerto
