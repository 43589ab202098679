// Real trainers at the relaxed levels, against the same jobs at the level strong. The workers compare their copies at
// every barrier, and `join_results` compares their results.
#include "relaxed_jobs.hpp"

#include <chrono>
#include <cstdint>
#include <map>
#include <ostream>
#include <string>
#include <thread>
#include <vector>

#include <gmock/gmock.h>

#include "support/thread_team.hpp"

namespace concerto::test {
namespace {

struct RelaxedJob {
  const char* name = "";
  const char* solver = "";
  ShardedOptions layout;
  double tolerance = 0.03;  ///< The share by which a disturbance may raise the final loss.
  friend std::ostream& operator<<(std::ostream& out, const RelaxedJob& job) { return out << job.name; }
};

std::vector<RelaxedJob> exact_row_jobs() {
  const ShardedOptions mirrors{.is_partitioned = true};
  const ShardedOptions products{.is_partitioned = true, .wide_above = 8, .wide_tiles = 2};
  const ShardedOptions systems{.is_partitioned = true, .wide_above = 8, .sums_systems = true};
  return {{"CgReplicated", "Clicks", {}},
          {"CgMirrors", "Momentum", mirrors},
          {"CgProducts", "Ratings", products},
          {"CgItemsAtHome", "Preconditioned", {.is_partitioned = true, .home = Side::kItems, .wide_above = 8}},
          {"CholeskyReplicated", "Cholesky", {}},
          {"CholeskyReplicatedSums", "Cholesky", summed_systems()},
          {"CholeskyMirrors", "Nonnegative", mirrors},
          {"CholeskySystems", "Cholesky", systems},
          {"Subspace", "Subspace", mirrors},
          {"SoftmaxReplicated", "Softmax", {}},
          {"SoftmaxSystems", "Softmax", systems}};
}

std::vector<RelaxedJob> all_relaxed_jobs() {
  std::vector<RelaxedJob> jobs = exact_row_jobs();
  jobs.insert(jobs.end(), {{"SixteenBits", "Clicks", {.is_partitioned = true, .wide_above = 8, .sends_halves = true}},
                           {"EightBits", "Ratings", {.is_partitioned = true, .wide_above = 8, .sends_changes = true}},
                           {"EightBitsReplicated", "Cholesky", {.sends_changes = true}},
                           {"SgdReplicated", "Sgd", {}, 0.1},
                           {"SgdPartitioned", "Sgd", {.is_partitioned = true}, 0.1},
                           {"SgdSixteenBits", "Sgd", {.is_partitioned = true, .sends_halves = true}, 0.1}});
  return jobs;
}

class RelaxedJobs : public ::testing::TestWithParam<RelaxedJob> {
 protected:
  using Ending = StrongTraining::Ending;

  void expect_as_good(const TrainResult& result) const {
    static std::map<std::string, TrainResult> strong;
    if (!strong.contains(GetParam().name)) strong.emplace(GetParam().name, at_level_strong(c, 3));
    expect_near_strong(c, result, strong.at(GetParam().name), skewed_data().test, GetParam().tolerance);
  }

  ElasticCase c = relaxed_case(GetParam().solver, GetParam().layout, 10);
};

TEST_P(RelaxedJobs, GoOnWithoutASilentWorker) {
  ElasticRanks ranks(c, 3);
  const SilentWorker silent(ranks, c);
  expect_as_good(to_the_end(ranks));
  EXPECT_TRUE(silent.was_left_behind());
}

TEST_P(RelaxedJobs, SurviveTheLossOfAWorker) {
  ElasticRanks ranks(c, 3);
  ASSERT_EQ(ranks.train(cut_in_sweep(1, sweeps_of(c, 3), 3)), Ending::kInterrupted);
  expect_as_good(to_the_end(ranks));
  EXPECT_GT(ranks[0].recovery.epoch, 0U);
}

TEST_P(RelaxedJobs, SurviveALossAtEveryOperationOfAnIteration) {
  for (std::uint32_t piece = 0; piece < 40; piece += 3) {
    SCOPED_TRACE(piece);
    ElasticRanks ranks(c, 3);
    ASSERT_EQ(ranks.train(cut_in_sweep(piece % 2 * 2, sweeps_of(c, 2), piece)), Ending::kInterrupted);
    if (piece % 4 < 2) ranks.join(3);
    expect_as_good(to_the_end(ranks));
  }
}

TEST_P(RelaxedJobs, GiveAWorkerThatJoinsAfterTheLastEpochTheTrainedRows) {
  ElasticRanks ranks(c, 3);
  for (std::uint32_t epoch = 1; epoch <= c.options.epochs; ++epoch)
    ASSERT_EQ(ranks.train({.adjourns = true}), Ending::kPaused);
  ranks.join(3);
  expect_as_good(to_the_end(ranks));
}

TEST_P(RelaxedJobs, ChangeTheirLevelBetweenEpochs) {
  c.levels = kStrongSetting;
  ElasticRanks ranks(c, 3);
  for (const DialSetting& levels :
       {both_sides_at(Level::kEventual), kStrongSetting, both_sides_at(Level::kBounded, 1)}) {
    ASSERT_EQ(ranks.train({.adjourns = true}), Ending::kPaused);
    ranks.change_levels(levels);
  }
  expect_as_good(to_the_end(ranks));
  const std::vector<LevelChangeFacts> changes = ranks[0].training->level_changes(ranks.history());
  ASSERT_EQ(changes.size(), 3U);
  EXPECT_EQ(changes[1].from, both_sides_at(Level::kEventual));
  EXPECT_EQ(changes[1].change.wish.setting, kStrongSetting);
  EXPECT_TRUE(changes[1].before && changes[1].after);
}

INSTANTIATE_TEST_SUITE_P(Jobs, RelaxedJobs, ::testing::ValuesIn(all_relaxed_jobs()),
                         [](const auto& one) { return one.param.name; });

class RelaxedRowSolvers : public RelaxedJobs {};

TEST_P(RelaxedRowSolvers, GiveTheFactorsOfStrongIfNoLagIsAllowed) {
  c.options.epochs = 5;
  expect_strong_without_lag(c, 3);
}

INSTANTIATE_TEST_SUITE_P(Jobs, RelaxedRowSolvers, ::testing::ValuesIn(exact_row_jobs()),
                         [](const auto& one) { return one.param.name; });

/// Trains with a last worker that sleeps before each of its steps, and returns the histogram of the staleness.
std::vector<std::uint64_t> lags_with_slow_worker(const ElasticCase& c, double tolerance) {
  ElasticRanks ranks(c, 3);
  ranks[2].group.is_paused = [] {
    std::this_thread::sleep_for(std::chrono::milliseconds(3));
    return false;
  };
  expect_near_strong(c, to_the_end(ranks), at_level_strong(c, 3), skewed_data().test, tolerance);
  std::vector<ReplicationFacts> facts(3);
  run_as_team(3, [&](const data::Team& team) {
    ranks[static_cast<Rank>(team.index())].meter.gather(team, facts[team.index()]);
  });
  return facts[0].consistency.value().lags;
}

TEST(SlowWorker, SkipsStepsWithinTheBoundOfTheLevel) {
  for (const char* solver : {"Clicks", "Sgd"}) {
    SCOPED_TRACE(solver);
    ElasticCase c = relaxed_case(solver, {.is_partitioned = true, .relaxed_rounds = 6}, 8);
    c.levels = both_sides_at(Level::kBounded, 1);
    EXPECT_LE(lags_with_slow_worker(c, 0.1).size(), 2U);
  }
}

TEST(SlowWorker, LeavesOutSumsAndTheJobStillConverges) {
  (void)lags_with_slow_worker(relaxed_case("Ratings", {.is_partitioned = true, .wide_above = 8}, 8), 0.03);
}

TEST(RelaxedTraining, WithSideFeaturesConvergesLikeStrong) {
  for (const bool is_partitioned : {false, true})
    (void)lags_with_slow_worker(relaxed_case("Priors", {.is_partitioned = is_partitioned}, 6), 0.03);
}

TEST(RelaxedTraining, LeavesASoleSurvivorTheEpochsThatEndedWithoutABarrier) {
  ElasticCase c = relaxed_case("Cholesky", {}, 20);
  ElasticRanks ranks(c, 2);
  ASSERT_EQ(ranks.train(cut_in_sweep(1, sweeps_of(c, 6), 2)), StrongTraining::Ending::kInterrupted);
  const TrainResult result = ranks[0].training->salvage().result;
  ASSERT_GT(result.kept_epoch, 0U);
  c.options.epochs = result.kept_epoch;
  EXPECT_LT(WholeModel(*c.data, result).loss(c.options.objective), 1.03 * at_level_strong(c, 2).final_loss.value());
}

/// A job that has paused after its first epoch, in which a slow worker skipped rows.
class UntrainedRows : public ::testing::Test {
 protected:
  void SetUp() override {
    ranks[2].group.is_paused = [] {
      std::this_thread::sleep_for(std::chrono::milliseconds(100));
      return false;
    };
    ASSERT_EQ(ranks.train({.adjourns = true}), StrongTraining::Ending::kPaused);
    ASSERT_EQ(ranks[0].training->trainer().epochs().size(), 1U);
    ranks[2].group.is_paused = [] { return false; };
  }

  ElasticCase c = relaxed_case("Preconditioned", {.is_partitioned = true, .relaxed_rounds = 6}, 10);
  ElasticRanks ranks{c, 3};
};

TEST_F(UntrainedRows, AreNotOfferedForSaving) {
  EXPECT_EQ(ranks[0].training->kept_epoch(), 0U);
  ASSERT_EQ(ranks.train({.adjourns = true}), StrongTraining::Ending::kPaused);
  EXPECT_EQ(ranks[0].training->kept_epoch(), 2U);
}

TEST_F(UntrainedRows, AreNotOfferedByAWorkerThatJoins) {
  ranks.join(3);
  ASSERT_EQ(ranks.train(cut_in_sweep(1, 0, 2)), StrongTraining::Ending::kInterrupted);
  ASSERT_EQ(ranks[3].training->trainer().standing().epoch, 1U);
  EXPECT_EQ(ranks[3].training->kept_epoch(), 0U);
}

}  // namespace
}  // namespace concerto::test
