// Real workers with owners and mirrors, which are lost at any operation, join, leave and take over leased blocks.
#include <algorithm>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "unit/cluster/sync/elastic_ranks.hpp"
#include "unit/cluster/sync/ranks.hpp"

namespace concerto::test {
namespace {

struct MirroredJob {
  const char* name = "";
  const char* solver = "";  ///< One of `row_solvers`.
  ShardedOptions layout;
  friend std::ostream& operator<<(std::ostream& out, const MirroredJob& job) { return out << job.name; }
};

std::vector<MirroredJob> mirrored_jobs() {
  const ShardedOptions mirrors{.is_partitioned = true};
  const ShardedOptions products{.is_partitioned = true, .wide_above = 8, .wide_tiles = 2};
  const ShardedOptions systems{.is_partitioned = true, .wide_above = 8, .sums_systems = true, .item_batches = 2};
  const auto with = [](ShardedOptions layout, Side home, std::uint32_t fetch_rounds) {
    layout.home = home;
    layout.fetch_rounds = fetch_rounds;
    return layout;
  };
  return {{"Mirrors", "Subspace", mirrors},
          {"Products", "Momentum", products},
          {"ItemsAtHome", "Preconditioned", with(products, Side::kItems, 0)},
          {"Fetched", "Ratings", with(mirrors, Side::kUsers, 2)},
          {"FetchedWithSystems", "Nonnegative", with(systems, Side::kItems, 3)},
          {"Priors", "Priors", systems},
          {"Softmax", "Softmax", systems},
          {"EightBits", "Cholesky", {.is_partitioned = true, .sends_changes = true}}};
}

class MirroredRecovery : public ::testing::TestWithParam<MirroredJob> {
 protected:
  using Ending = StrongTraining::Ending;

  MirroredRecovery() {
    const Case plain = case_of_solver(GetParam().solver);
    c = {plain.data, plain.test, plain.options, GetParam().layout};
    // The first epochs of the softmax loss take very long steps. If one is repeated, later epochs must make up for it.
    c.options.epochs = c.options.solver == SolverKind::kSoftmax ? 10 : 4;
  }

  [[nodiscard]] std::vector<OperationTag> undisturbed_operations() const {
    ElasticRanks ranks(c, 3);
    ranks.train();
    return ranks[0].operations;
  }

  [[nodiscard]] double true_loss(const TrainResult& result) const {
    return WholeModel(*c.data, result).loss(c.options.objective);
  }

  /// Expects that the result is about as good as `expected`, and that its metrics are those of its factors.
  void expect_as_good(const TrainResult& result, const TrainResult& expected, double tolerance = kOneLoss) const {
    EXPECT_EQ(result.kept_epoch, expected.kept_epoch);
    EXPECT_LE(true_loss(result) - true_loss(expected), tolerance * std::fabs(true_loss(expected)));
    WholeModel(*c.data, result).expect_true_metrics(*test, c.options.metrics, result.final_test);
  }

  /// Expects the run of workers that nothing has disturbed.
  void expect_nothing_lost(const TrainResult& result) const {
    // A new member fits its map of the features anew, and rounding to 8 bits depends on which rows have mirrors.
    // With the softmax loss, sums in another order sooner or later change a sampled negative.
    const bool is_exact =
        c.options.features[0] == nullptr && !c.layout.sends_changes && c.options.solver != SolverKind::kSoftmax;
    is_exact ? expect_near_run(result, undisturbed(c, 3)) : expect_as_good(result, undisturbed(c, 3), 5e-3);
  }

  void lose_a_worker_at(std::uint64_t first, std::uint64_t end, std::uint64_t stride) const {
    const TrainResult expected = undisturbed(c, 3);
    for (std::uint64_t count = first; count < end; count += stride) {
      SCOPED_TRACE("operation " + std::to_string(count));
      ElasticRanks ranks(c, 3);
      ASSERT_EQ(ranks.train(cut_at_operation(static_cast<Rank>(count / stride % 3), count)), Ending::kInterrupted);
      if (count / stride % 2 == 1) ranks.join(3);
      expect_as_good(to_the_end(ranks), expected);
    }
  }

  void lose_another_in_the_recovery(std::uint64_t cuts) const {
    const TrainResult expected = undisturbed(c, 3);
    const auto lose_first = [](ElasticRanks& ranks) {
      ASSERT_EQ(ranks.train(cut_at_sums(1, 3)), Ending::kInterrupted);
    };
    ElasticRanks counted(c, 5);
    lose_first(counted);
    counted.train();
    const std::uint64_t operations = ends_of_epochs(counted[0].operations).front();
    const std::uint64_t stride = std::max<std::uint64_t>(1, operations / cuts);
    for (std::uint64_t count = stride / 2; count < operations; count += stride) {
      SCOPED_TRACE("operation " + std::to_string(count));
      ElasticRanks ranks(c, 5);
      lose_first(ranks);
      ASSERT_EQ(ranks.train(cut_at_operation(static_cast<Rank>(count % 2) * 2, count)), Ending::kInterrupted);
      expect_as_good(to_the_end(ranks), expected);
    }
  }

  /// The share by which the loss of a worker may raise the final loss.
  static constexpr double kOneLoss = 0.01;
  ElasticCase c;
  const HeldOut* test = &skewed_data().test;
};

TEST_P(MirroredRecovery, SurvivesALossInAnEpoch) {
  const std::vector<std::uint64_t> ends = ends_of_epochs(undisturbed_operations());
  lose_a_worker_at(ends[1] + 2, ends[2], (ends[2] - ends[1]) / 3);
}

TEST_P(MirroredRecovery, SurvivesALossAtEveryOperation) {
  lose_a_worker_at(0, undisturbed_operations().size(), 1);
}

TEST_P(MirroredRecovery, SurvivesAnotherLossInTheRecovery) {
  lose_another_in_the_recovery(2);
}

TEST_P(MirroredRecovery, SurvivesAnotherLossAtEveryOperationOfTheRecovery) {
  lose_another_in_the_recovery(1000);
}

TEST_P(MirroredRecovery, SurvivesManyChangesInDrawnOrders) {
  const TrainResult expected = undisturbed(c, 3);
  for (std::uint64_t seed = 0; seed < 10; ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    expect_as_good(disturbed(c, seed, 250), expected, 5 * kOneLoss);
  }
}

TEST_P(MirroredRecovery, StartsAColdFirstEpochOver) {
  ElasticRanks ranks(c, 3);
  ASSERT_EQ(ranks.train(cut_at_sums(1, 1)), Ending::kInterrupted);
  ElasticRanks two(c, 3);
  two.remove(1);
  EXPECT_TRUE(same_factors(to_the_end(ranks), to_the_end(two)));
}

TEST_P(MirroredRecovery, KeepsAWarmStartThatAJoiningWorkerLacks) {
  const TrainResult earlier = undisturbed(c, 1);
  c.warm_start = WarmStart{&earlier.users, &earlier.items};
  c.options.is_warm = true;
  c.options.epochs = 1;
  ElasticRanks ranks(c, 3);
  ASSERT_EQ(
      ranks.train(
          {1, [](const OperationTag& tag) { return tag.purpose == Purpose::kUserRows || is_exchange_of_sums(tag); }}),
      Ending::kInterrupted);
  ranks.join(1);
  expect_as_good(to_the_end(ranks), undisturbed(c, 3));
}

TEST_P(MirroredRecovery, LosesNothingIfWorkersJoinAndLeaveAndLeasesMove) {
  ElasticRanks ranks(c, 2);
  ASSERT_EQ(ranks.train({.adjourns = true}), Ending::kPaused);
  ranks.join(2);
  ASSERT_EQ(ranks.train({.adjourns = true}), Ending::kPaused);
  ranks.lease({1, 4, 1});
  ASSERT_EQ(ranks.train({.adjourns = true}), Ending::kPaused);
  const std::vector<Rank>& owners = ranks[0].training->trainer().plan().users.owners;
  EXPECT_EQ(std::ranges::count(owners, 1U), 4);
  ranks.ask_to_leave(1);
  expect_nothing_lost(to_the_end(ranks));
  EXPECT_EQ(ranks[0].recovery.blocks_recomputed, 0U);
}

INSTANTIATE_TEST_SUITE_P(Jobs, MirroredRecovery, ::testing::ValuesIn(mirrored_jobs()),
                         [](const auto& one) { return one.param.name; });

// The replicated layout also repeats an epoch if it has wide rows.
class ReplicatedSumsRecovery : public MirroredRecovery {};

TEST_P(ReplicatedSumsRecovery, SurvivesALossAtEveryOperation) {
  lose_a_worker_at(0, undisturbed_operations().size(), 1);
}

INSTANTIATE_TEST_SUITE_P(
    Jobs, ReplicatedSumsRecovery,
    ::testing::Values(MirroredJob{"Systems", "Momentum", summed_systems()},
                      MirroredJob{"EightBits",
                                  "Dislikes",
                                  {.wide_above = 0, .sums_systems = true, .wide_tiles = 4, .sends_changes = true}}),
    [](const auto& one) { return one.param.name; });

class MirroredEarlyStopping : public MirroredRecovery {
 protected:
  MirroredEarlyStopping() {
    test = &validation;
    c.held_out = test;
    c.options.epochs = 30;
    c.options.stop_after = 3;
    c.options.metrics = {parse_metric("rmse")};
  }

  HeldOut validation = predicted_after(case_of_solver(GetParam().solver), 3);
};

TEST_P(MirroredEarlyStopping, KeepsTheBestEpochThroughALossInALaterOneOrInTheResult) {
  const TrainResult expected = undisturbed(c, 3);
  ASSERT_TRUE(expected.stopped_early);
  for (const std::uint32_t later : {3U, 4U}) {
    SCOPED_TRACE(later);
    ElasticRanks ranks(c, 3);
    const ShardPlan plan = ranks[0].training->trainer().plan();
    ASSERT_EQ(ranks.train(cut_at_sums(1, expected.kept_epoch + later)), Ending::kInterrupted);
    const TrainResult result = to_the_end(ranks);
    EXPECT_TRUE(result.stopped_early);
    expect_as_good(result, expected);
    for (const Rank survivor : {0U, 2U}) {
      for (const RowRange rows : owned_rows(plan.items, survivor))
        EXPECT_EQ(largest_difference(result.items, expected.items, rows), 0.0F);
    }
  }
}

TEST_P(MirroredEarlyStopping, PrefersMirrorsOfTheBestEpochToThoseOfAWorkerThatJoinedLater) {
  const Side side = other_side(c.layout.home);
  ElasticRanks alike(c, 2);
  const TrainResult expected = to_the_end(alike);
  ElasticRanks ranks(c, 2);
  for (std::uint32_t epoch = 0; epoch <= expected.kept_epoch; ++epoch) {
    ASSERT_EQ(ranks.train({.adjourns = true}), Ending::kPaused);
    epoch < expected.kept_epoch ? ranks.reconnect() : ranks.join(2);
  }
  ASSERT_EQ(ranks.train(cut_at_sums(1, 1)), Ending::kInterrupted);
  const TrainResult result = to_the_end(ranks);
  ASSERT_EQ(result.kept_epoch, expected.kept_epoch);
  for (const RowIndex row : *alike[0].training->trainer().result_mirrors().rows)
    ASSERT_EQ(largest_difference(factors_of(result, side), factors_of(expected, side), {row, row + 1}), 0.0F) << row;
}

INSTANTIATE_TEST_SUITE_P(
    Jobs, MirroredEarlyStopping,
    ::testing::Values(MirroredJob{"Products", "Momentum", {.is_partitioned = true, .wide_above = 8}},
                      MirroredJob{"ItemsAtHome", "Cholesky", {.is_partitioned = true, .home = Side::kItems}},
                      MirroredJob{"Fetched",
                                  "Cholesky",
                                  {.is_partitioned = true, .wide_above = 8, .sums_systems = true, .fetch_rounds = 2}}),
    [](const auto& one) { return one.param.name; });

}  // namespace
}  // namespace concerto::test
