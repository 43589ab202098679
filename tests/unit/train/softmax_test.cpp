// The schedule of the softmax loss, its pool of negatives, weights, fold-in and lost rows.
#include <numeric>

#include <gtest/gtest.h>

#include "compute/backends.hpp"
#include "small_data.hpp"
#include "train/lost_rows.hpp"
#include "train/solvers/fold_in.hpp"
#include "train/solvers/softmax/schedule.hpp"

namespace concerto::test {
namespace {

TrainOptions softmax_options() {
  TrainOptions options;
  options.objective = {.kind = ObjectiveKind::kImplicitSoftmax, .temperature = 0.2, .balance = 1.1, .popularity = 0.5};
  options.solver = SolverKind::kSoftmax;
  options.rank = 8;
  options.epochs = 30;
  return options;
}

double cosine_of(std::span<const float> a, std::span<const float> b) {
  return std::inner_product(a.begin(), a.end() - 1, b.begin(), 0.0);
}

TEST(SoftmaxSchedule, EndsAtTheSettingsAndIsConstantInTemperatureAfterAWarmStart) {
  TrainOptions options = softmax_options();
  EXPECT_FLOAT_EQ(softmax_terms(options, Side::kUsers, 1).temperature, 0.5F);
  EXPECT_FLOAT_EQ(softmax_terms(options, Side::kUsers, 30).temperature, 0.2F);
  EXPECT_EQ(softmax_terms(options, Side::kItems, 1).rate, 0.0F);
  EXPECT_GT(softmax_terms(options, Side::kItems, 2).rate, 20 * softmax_terms(options, Side::kItems, 30).rate);
  EXPECT_EQ(negatives_of_epoch(options, 1), 171U);
  EXPECT_EQ(negatives_of_epoch(options, 31), 512U);
  options.is_warm = true;
  EXPECT_FLOAT_EQ(softmax_terms(options, Side::kUsers, 1).temperature, 0.2F);
  options.epochs = 1;
  EXPECT_GT(softmax_terms(options, Side::kItems, 1).rate, 0.0F);
}

TEST(SoftmaxSchedule, ThePoolStandsForAllRowsWithEntries) {
  std::vector<EntryIndex> offsets{0};
  Random random(1);
  for (RowIndex row = 0; row < 100'000; ++row)
    offsets.push_back(offsets.back() + (row == 7 ? 90'000 : random.below(4)));
  const RowLengths lengths(100'000, offsets);
  for (const Side side : {Side::kUsers, Side::kItems}) {
    const SamplingPlan plan = plan_sampling(lengths, side, 50'000, 512, 1, 2);
    EXPECT_LE(plan.pool.size(), pool_size_for(lengths.rows, 512));
    EXPECT_NEAR(std::accumulate(plan.pool_weights.begin(), plan.pool_weights.end(), 0.0), 75'000.0, 3000.0);
    EXPECT_TRUE(std::ranges::binary_search(plan.pool, 7U));
    for (const RowIndex row : plan.pool) ASSERT_GT(lengths.count(row), 0U);
    for (const RowIndex row : plan.clustered) ASSERT_GT(lengths.count(row), 0U);
    EXPECT_NE(plan.clustered, plan_sampling(lengths, side, 50'000, 512, 1, 3).clustered);
  }
}

TEST(SoftmaxTraining, RowsHaveTheirFormAndCanBeComputedAgain) {
  std::vector<Entry> entries;
  Random random(1);
  for (RowIndex user = 1; user < 120; ++user) {
    for (RowIndex item = 1; item < 60; ++item) {
      const float weight = user == 5 ? 0.0F : static_cast<float>(1 + random.below(3));
      if (random.uniform() < (user % 4 == item % 4 ? 0.6 : 0.03)) entries.push_back({user, item, weight});
    }
  }
  const Dataset data = dataset_of(120, 60, entries);
  const TrainOptions options = softmax_options();
  const auto backend = make_reference_backend();
  TrainResult result = train(*backend, data, nullptr, nullptr, options, std::nullopt, {}, {});
  EXPECT_LT(*result.epochs.back().loss, *result.epochs.front().loss);
  for (RowIndex item = 1; item < 60; ++item) {
    const std::span<const float> weights = data.by_item().row_values(item);
    EXPECT_NEAR(cosine_of(result.items.row(item), result.items.row(item)), 1.0, 1e-5);
    EXPECT_NEAR(result.items.row(item).back(), 0.1 * std::log(std::accumulate(weights.begin(), weights.end(), 0.0)),
                1e-5);
  }
  const FactorTable folded = fold_in_users(*backend, result.items, data.by_user(), options.objective);
  const FactorTable none = FactorTable::partial(result.users.shape());
  const FactorTable solved =
      make_completing_reader(*backend, data, options, Side::kUsers, none, result.items)({0, 120});
  for (const FactorTable* users : {&folded, &solved}) {
    for (RowIndex user = 0; user < 120; ++user) {
      const bool is_empty = user == 0 || user == 5;
      EXPECT_NEAR(cosine_of(users->row(user), result.users.row(user)), is_empty ? 0.0 : 1.0, 0.03) << user;
      EXPECT_NEAR(users->row(user).back(), is_empty ? 0.0 : 1.0, 0.02) << user;
    }
  }
}

}  // namespace
}  // namespace concerto::test
