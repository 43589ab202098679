// Jobs on the simulated GPU, with exchanges in its memory or through the host.
#include <string>
#include <vector>

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "cluster/recovery/lost_blocks.hpp"
#include "elastic_ranks.hpp"
#include "ranks.hpp"
#include "relaxed_jobs.hpp"
#include "streams.hpp"

namespace concerto::test {
namespace {

using Ending = StrongTraining::Ending;

std::unique_ptr<Backend> make_gpu() {
  return make_cuda_backend({.gather = Gather::kFp32, .deterministic = true});
}

/// The simulated GPU is slow, so each side has only two blocks.
const SkewedData& small_data() {
  static const SkewedData data(100, 90);
  return data;
}

Case gpu_case(const std::string& solver, const ShardedOptions& layout, bool is_in_place) {
  Case c = case_of_solver(solver, small_data());
  c.options.epochs = 2;
  c.layout = layout;
  c.backend = [](Rank) { return make_gpu(); };
  c.is_in_place = is_in_place;
  return c;
}

void expect_one_process_on_gpus(const Case& c, Rank workers) {
  SCOPED_TRACE(describe(c.layout) + (c.is_in_place ? ", in place" : ""));
  Ranks run(c, workers, 2);
  run.run();
  expect_near_run(run.joined_result(), train_alone(c));
}

TEST(JobOnGpus, GivesTheResultOfOneProcess) {
  expect_one_process_on_gpus(gpu_case("Priors", {.is_partitioned = true, .wide_above = 4, .wide_tiles = 4}, true), 2);
  expect_one_process_on_gpus(gpu_case("Clicks",
                                      {.is_partitioned = true,
                                       .home = Side::kItems,
                                       .wide_above = 4,
                                       .sums_systems = true,
                                       .item_batches = 2,
                                       .fetch_rounds = 2},
                                      false),
                             3);
}

TEST(JobOnGpus, HasTheNegativesOfOneGpu) {
  expect_same_negatives(gpu_case("Softmax", {.is_partitioned = true, .fetch_rounds = 2}, true), 2);
  expect_same_negatives(gpu_case("Softmax", {.is_partitioned = true, .wide_above = 4, .sums_systems = true}, true), 2);
}

class SolverOnGpus : public ::testing::TestWithParam<const char*> {};

TEST_P(SolverOnGpus, GivesTheResultOfOneProcessInEveryLayout) {
  std::vector<ShardedOptions> layouts = partitioned_layouts(gpu_case(GetParam(), {}, false).options);
  layouts.emplace_back();
  if (gpu_case(GetParam(), {}, false).options.traits().sums_over_users) layouts.push_back(summed_systems());
  Random random(std::string(GetParam()).size());
  const auto draw = [&](std::uint32_t below) { return static_cast<std::uint32_t>(random.below(below)); };
  for (ShardedOptions layout : layouts) {
    layout.wide_above = layout.wide_above == 8 ? 4 : layout.wide_above;
    layout.wide_tiles = 1 + draw(4);
    layout.item_batches = 1 + draw(2);
    layout.is_on_gpus = true;
    expect_one_process_on_gpus(gpu_case(GetParam(), layout, draw(3) > 0), 1 + draw(3));
  }
}

INSTANTIATE_TEST_SUITE_P(Solvers, SolverOnGpus,
                         ::testing::Values("Momentum", "Preconditioned", "Dislikes", "Subspace", "Nonnegative",
                                           "Priors", "PriorsOfClicks", "Softmax"),
                         [](const auto& one) { return one.param; });

TEST(JobOnGpus, WorksBesideCpusAndKeepsMirrorsEqualWithChangesOfEightBits) {
  Case c = gpu_case("Ratings", {.is_partitioned = true, .sends_changes = true}, false);
  ThreadPool pool(1);
  c.backend = [&](Rank rank) { return rank == 0 ? make_gpu() : make_cpu_backend(pool); };
  Ranks run(c, 2, 2);
  run.run();
  EXPECT_NEAR(run.joined_result().final_loss.value() / train_alone(c).final_loss.value(), 1.0, 0.01);
}

TEST(JobOnGpus, AMirrorThatDiffersIsNoticedOnTheDevice) {
  Ranks run(gpu_case("Cholesky", {.is_partitioned = true, .wide_above = 4, .sums_systems = true}, true), 2, 1);
  run.tamper = [](const Ranks::Arrival& piece) {
    if (piece.kind == RoundKind::kResults && piece.to == 1) piece.bytes[1] ^= std::byte{1};
  };
  EXPECT_THAT(error_of(run), ::testing::HasSubstr("items that are owned by rank 0 have different contents on rank 1"));
}

class RelaxedOnGpus : public ::testing::Test {
 protected:
  static ElasticCase case_of(const std::string& solver, const ShardedOptions& layout, std::uint32_t epochs) {
    ElasticCase c = relaxed_case(solver, layout, epochs, small_data());
    c.backend = make_gpu;
    return c;
  }
  static void expect_as_good(ElasticCase c, const TrainResult& result, double tolerance) {
    c.backend = {};
    expect_near_strong(c, result, at_level_strong(c, 2), small_data().test, tolerance);
  }
  void TearDown() override { simt::set_late_streams(false); }
};

TEST_F(RelaxedOnGpus, GiveTheFactorsOfStrongIfNoLagIsAllowedHoweverLateTheirStreamsAre) {
  simt::set_late_streams(true);
  expect_strong_without_lag(case_of("Clicks", {.is_partitioned = true, .wide_above = 4}, 3), 2);
}

TEST_F(RelaxedOnGpus, GiveTheFactorsOfStrongIfNoLagIsAllowedInEveryLayout) {
  expect_strong_without_lag(case_of("Cholesky", {}, 4), 2);
  expect_strong_without_lag(case_of("Cholesky", {.is_partitioned = true, .wide_above = 4, .sums_systems = true}, 4), 2);
  expect_strong_without_lag(case_of("Softmax", {.is_partitioned = true}, 4), 2);
}

TEST_F(RelaxedOnGpus, GoOnWithoutASilentWorker) {
  for (const ElasticCase& c : {case_of("Ratings", {.is_partitioned = true, .wide_above = 4, .sends_changes = true}, 5),
                               case_of("Sgd", {.is_partitioned = true}, 5)}) {
    ElasticRanks ranks(c, 2);
    const SilentWorker silent(ranks, c);
    expect_as_good(c, to_the_end(ranks), 0.1);
    EXPECT_TRUE(silent.was_left_behind());
  }
}

TEST_F(RelaxedOnGpus, SurviveTheLossOfAWorker) {
  const ElasticCase c = case_of("Ratings", {.is_partitioned = true, .wide_above = 4, .sends_halves = true}, 4);
  ElasticRanks ranks(c, 2);
  ASSERT_EQ(ranks.train(cut_in_sweep(1, sweeps_of(c, 2), 2)), Ending::kInterrupted);
  expect_as_good(c, to_the_end(ranks), 0.1);
}

class LossOfAGpu : public ::testing::Test {
 protected:
  static ElasticCase case_of(const std::string& solver, const ShardedOptions& layout) {
    const Case plain = gpu_case(solver, layout, true);
    ElasticCase c{plain.data, plain.test, plain.options, layout, 2, make_gpu, {}, true};
    c.options.epochs = 3;
    c.options.metrics.resize(1);
    return c;
  }
  static double loss_of(const ElasticCase& c, const TrainResult& result) {
    return WholeModel(*c.data, result).loss(c.options.objective);
  }
  static TrainResult on_cpus(ElasticCase c) {
    c.backend = {};
    c.is_in_place = false;
    return undisturbed(c, 2);
  }

  /// Loses one of two workers at each operation for which `is_chosen(number, all)` is true.
  static void lose_a_worker(const ElasticCase& c, const std::function<bool(std::size_t, std::size_t)>& is_chosen) {
    SCOPED_TRACE(describe(c.layout));
    ElasticRanks counted(c, 2);
    const TrainResult expected = to_the_end(counted);
    const std::size_t operations = counted[0].operations.size();
    for (std::size_t count = 0; count < operations; ++count) {
      if (!is_chosen(count, operations)) continue;
      SCOPED_TRACE("operation " + std::to_string(count));
      ElasticRanks ranks(c, 2);
      ASSERT_EQ(ranks.train(cut_at_operation(static_cast<Rank>(count % 2), count)), Ending::kInterrupted);
      if (count % 4 < 2) ranks.join(2);
      const TrainResult result = to_the_end(ranks);
      EXPECT_LT(loss_of(c, result) / loss_of(c, expected), 1.05);
      WholeModel(*c.data, result).expect_true_metrics(small_data().test, c.options.metrics, result.final_test);
    }
  }
};

TEST_F(LossOfAGpu, WithinAnEpochIsSurvived) {
  lose_a_worker(case_of("Ratings", {.is_partitioned = true, .wide_above = 4}),
                [](std::size_t count, std::size_t all) { return count == 7 * all / 8; });
}

TEST_F(LossOfAGpu, AtAnyOperationIsSurvived) {
  const auto some = [](std::size_t count, std::size_t) { return count % 3 == 0; };
  lose_a_worker(case_of("Priors", {.is_partitioned = true, .wide_above = 4}), some);
  lose_a_worker(case_of("Clicks", {.is_partitioned = true, .home = Side::kItems}), some);
  lose_a_worker(case_of("Cholesky", {.is_partitioned = true, .wide_above = 4, .sums_systems = true, .fetch_rounds = 2}),
                some);
  lose_a_worker(case_of("Cholesky", summed_systems()), some);
  lose_a_worker(case_of("Momentum", {}), some);
}

TEST_F(LossOfAGpu, AtAnyTimeAfterTheBestEpochKeepsThatEpoch) {
  ElasticCase c = case_of("Momentum", {.is_partitioned = true, .wide_above = 4});
  const HeldOut validation = predicted_after(gpu_case("Momentum", {}, false), 3);
  c.held_out = &validation;
  c.options.epochs = 30;
  c.options.stop_after = 2;
  const TrainResult expected = on_cpus(c);
  ASSERT_TRUE(expected.stopped_early);
  for (const std::uint32_t later : {2U, 3U}) {
    ElasticRanks ranks(c, 2);
    ASSERT_EQ(ranks.train(cut_at_sums(1, expected.kept_epoch + later)), Ending::kInterrupted);
    const TrainResult result = to_the_end(ranks);
    EXPECT_EQ(result.kept_epoch, expected.kept_epoch);
    EXPECT_LT(largest_difference(result.items, expected.items, {0, 64}), 2e-3F);
    EXPECT_LT(loss_of(c, result) / loss_of(c, expected), 1.05);
  }
}

TEST_F(LossOfAGpu, LeavesASoleSurvivorTheItemsOfTheLastCompleteEpoch) {
  ElasticCase c = case_of("Cholesky", {.is_partitioned = true});
  ElasticRanks ranks(c, 2);
  std::uint32_t sums = 0;
  const auto in_the_users_of_epoch_two = [&](const OperationTag& tag) {
    sums += is_exchange_of_sums(tag) ? 1 : 0;
    return sums == 1 && tag.purpose == Purpose::kUserRows;
  };
  ASSERT_EQ(ranks.train({1, in_the_users_of_epoch_two}), Ending::kInterrupted);
  TrainResult result = ranks[0].training->salvage().result;
  EXPECT_EQ(result.kept_epoch, 1U);
  c.options.epochs = 1;
  const TrainResult expected = on_cpus(c);
  c.options.objective.mean = result.mean;
  const MirrorCopy mirrors = ranks[0].training->trainer().result_mirrors();
  const FactorTable items =
      complete_alone({*ranks[0].backend, *c.data, c.options}, result.users, result.items, mirrors);
  EXPECT_LT(largest_difference(items, expected.items, {0, 64}), 1e-4F);
  for (const RowIndex row : *mirrors.rows) EXPECT_LT(largest_difference(items, expected.items, {row, row + 1}), 1e-4F);
}

TEST_F(LossOfAGpu, WithSgdFallsBackOnReplicasThatTravelOnlyInEveryEighthEpoch) {
  ElasticCase c = case_of("Ratings", {.is_partitioned = true});
  c.options.solver = SolverKind::kSgd;
  c.options.epochs = 12;
  ElasticRanks whole(c, 2);
  const TrainResult expected = to_the_end(whole);
  std::vector<std::uint64_t> replica_epochs;
  for (const OperationTag& tag : whole[0].operations) {
    if (tag.purpose == Purpose::kRecovery) replica_epochs.push_back(tag.step);
  }
  EXPECT_THAT(replica_epochs, ::testing::ElementsAre(8, 8, 12, 12)) << "a worker sends its own, and receives another's";
  for (const std::uint32_t epoch : {5U, 11U}) {
    ElasticRanks ranks(c, 2);
    ASSERT_EQ(ranks.train(cut_at_sums(1, epoch)), Ending::kInterrupted);
    const TrainResult result = to_the_end(ranks);
    EXPECT_EQ(ranks[0].recovery.epoch, epoch - 1);
    EXPECT_EQ(ranks[0].recovery.blocks_restored, epoch > 8 ? 1U : 0U);
    EXPECT_EQ(ranks[0].recovery.blocks_recomputed, epoch > 8 ? 0U : 1U);
    EXPECT_LT(loss_of(c, result) / loss_of(c, expected), 1.1) << epoch;
  }
}

}  // namespace
}  // namespace concerto::test
