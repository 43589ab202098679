// Real trainers whose members are lost, join and leave, against runs that nothing disturbs.
#include "cluster/sync/strong_training.hpp"

#include <algorithm>
#include <atomic>
#include <cmath>
#include <cstdint>
#include <memory>
#include <numeric>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include <gtest/gtest.h>

#include "elastic_ranks.hpp"
#include "support/same_bytes.hpp"
#include "unit/train/small_data.hpp"

namespace concerto::test {
namespace {

class StrongRecovery : public ::testing::Test {
 protected:
  using Ending = StrongTraining::Ending;

  StrongRecovery() {
    std::vector<Entry> entries = planted_entries(kUsers, kItems, 0.07, 5);
    const auto rest = std::ranges::stable_partition(entries, [](const Entry& e) { return (e.user + e.item) % 7 > 0; });
    data_ = std::make_unique<Dataset>(dataset_of(kUsers, kItems, {entries.begin(), rest.begin()}));
    held_out_ = held_out_of(kUsers, kItems, {rest.begin(), rest.end()});
  }

  [[nodiscard]] ElasticCase case_of(SolverKind solver, const ShardedOptions& layout = {}) const {
    TrainOptions options;
    options.objective.regularization = options.objective.bias_regularization = 0.05;
    options.objective.biases = true;
    options.rank = 4;
    options.slice = options.cg_steps = 2;
    options.solver = solver;
    options.epochs = solver == SolverKind::kSgd ? 4 : 6;
    options.metrics = {parse_metric("rmse")};
    options.threads = 1;
    return {data_.get(), &held_out_, options, layout};
  }

  static void expect_undisturbed_bytes(const ElasticCase& c, std::uint64_t first_seed) {
    const TrainResult expected = undisturbed(c);
    for (std::uint64_t seed = first_seed; seed < first_seed + kSeeds; ++seed) {
      const TrainResult result = disturbed(c, seed);
      EXPECT_TRUE(same_factors(result, expected)) << "seed " << seed;
      EXPECT_EQ(result.kept_epoch, expected.kept_epoch);
      EXPECT_EQ(result.stopped_early, expected.stopped_early);
      EXPECT_TRUE(std::ranges::equal(result.epochs, expected.epochs, {}, &EpochRecord::loss, &EpochRecord::loss));
    }
  }

  /// A repeated epoch begins with the rows that the interrupted one has solved, so a disturbed run may be ahead of
  /// others, but it must not be behind. With early stopping, its result must be the best of its own epochs.
  static void expect_no_work_lost(ElasticCase c, std::uint64_t seeds, double tolerance) {
    const double expected = undisturbed(c).final_loss.value();
    for (std::uint64_t seed = 0; seed < seeds; ++seed)
      EXPECT_LT(disturbed(c, seed, kOperationsWithSums).final_loss.value(), (1.0 + tolerance) * expected) << seed;
    c.options.stop_after = 2;
    c.options.epochs = 26;
    for (std::uint64_t seed = 0; seed < seeds; ++seed) {
      const TrainResult result = disturbed(c, seed, kOperationsWithSums);
      const auto error = [](const EpochRecord& record) { return record.validation.front().second; };
      EXPECT_NEAR(rmse(result), error(std::ranges::min(result.epochs, {}, error)), tolerance) << seed;
    }
  }

  static constexpr std::uint64_t kOperationsWithSums = 90;  ///< They reach into the third or fourth epoch.
  static constexpr RowIndex kUsers = 384;
  static constexpr RowIndex kItems = 192;
  static constexpr std::uint64_t kSeeds = 3;

 private:
  std::unique_ptr<Dataset> data_;
  HeldOut held_out_;
};

TEST_F(StrongRecovery, ConjugateGradientWithMomentumKeepsItsBytes) {
  ElasticCase c = case_of(SolverKind::kAls);
  c.options.momentum = 0.4;
  expect_undisturbed_bytes(c, 0);
}

TEST_F(StrongRecovery, ImplicitSubspaceKeepsItsBytes) {
  ElasticCase c = case_of(SolverKind::kSubspace);
  c.options.objective.kind = ObjectiveKind::kImplicitAlpha;
  c.options.objective.biases = false;
  c.options.metrics.clear();
  c.held_out = {};
  expect_undisturbed_bytes(c, 1000);
}

TEST_F(StrongRecovery, EarlyStoppingKeepsItsBytesAndUsersAreSettledOnce) {
  ElasticCase c = case_of(SolverKind::kAls);
  c.options.objective.regularization = 0.002;
  c.options.momentum = 0.3;
  c.options.epochs = 30;
  c.options.stop_after = 2;
  const TrainResult expected = undisturbed(c);
  ASSERT_TRUE(expected.stopped_early);
  expect_undisturbed_bytes(c, 2000);
  ElasticRanks ranks(c, 3);
  ASSERT_EQ(ranks.train(cut_at_sums(0, expected.epochs.back().epoch + 1)), Ending::kInterrupted);
  EXPECT_TRUE(same_factors(to_the_end(ranks), expected));
}

TEST_F(StrongRecovery, ReplicatedSummedSystemsRepeatTheInterruptedEpoch) {
  ElasticCase c = case_of(SolverKind::kAls, summed_systems());
  c.options.inner = InnerSolver::kCholesky;
  c.options.objective.regularization = 0.005;
  expect_no_work_lost(c, kSeeds, 1e-4);
}

TEST_F(StrongRecovery, PartitionedUsersAreSolvedAgainFromTheMirroredItems) {
  ElasticCase c = case_of(SolverKind::kAls, {.is_partitioned = true, .wide_above = 0});
  c.options.cg_steps = 5;  // Lost users are solved exactly, and so many steps come to the same.
  c.options.objective.regularization = 0.005;
  expect_no_work_lost(c, 2 * kSeeds, 2e-3);
}

TEST_F(StrongRecovery, PartitionedAlsIsAtMostOneEpochAheadAfterALossAtAnyExchangeOfAnEpoch) {
  ElasticCase c = case_of(SolverKind::kAls, {.is_partitioned = true, .wide_above = 0});
  c.options.cg_steps = 4;
  c.options.epochs = 4;
  ElasticRanks longer(c, 3);
  const std::vector<EpochRecord> epochs = to_the_end(longer).epochs;
  const std::vector<std::uint64_t> ends = ends_of_epochs(longer[0].operations);
  c.options.epochs = 3;
  for (std::uint64_t count = ends[0] + 1; count <= ends[1]; count += 2) {
    ElasticRanks ranks(c, 3);
    ASSERT_EQ(ranks.train(cut_at_operation(static_cast<Rank>(count % 3), count)), Ending::kInterrupted);
    const double loss = to_the_end(ranks).final_loss.value();
    EXPECT_LT(loss, 1.002 * epochs[2].loss.value()) << count;
    EXPECT_GT(loss, 0.998 * epochs[3].loss.value()) << count;
  }
}

TEST_F(StrongRecovery, PartitionedSgdHasTheBytesOfReplicatedSgdAfterALoss) {
  ElasticCase c = case_of(SolverKind::kSgd);
  for (const std::uint32_t epoch : {1U, 3U}) {
    std::vector<TrainResult> results;
    for (const bool is_partitioned : {false, true}) {
      c.layout.is_partitioned = is_partitioned;
      ElasticRanks ranks(c, 3);
      ASSERT_EQ(ranks.train(cut_at_sums(1, epoch)), Ending::kInterrupted);
      ranks.join(3);
      results.push_back(to_the_end(ranks));
      EXPECT_EQ(ranks[0].recovery.blocks_recomputed, 0U);
    }
    EXPECT_TRUE(same_factors(results[0], results[1])) << epoch;
  }
}

TEST_F(StrongRecovery, SgdWithTheItemsAtHomeLosesTheEpochInFlightAndNothingElse) {
  const ElasticCase c = case_of(SolverKind::kSgd, {.is_partitioned = true, .home = Side::kItems});
  ElasticRanks asked(c, 3);
  ASSERT_EQ(asked.train({.adjourns = true}), Ending::kPaused);
  asked.ask_to_leave(1);
  ElasticRanks hit(c, 3);
  ASSERT_EQ(hit.train(cut_at_sums(1, 2)), Ending::kInterrupted);
  EXPECT_TRUE(same_factors(to_the_end(hit), to_the_end(asked)));
  EXPECT_EQ(hit[0].recovery.blocks_recomputed, 0U);
  for (std::uint64_t seed = 0; seed < kSeeds; ++seed) {
    const TrainResult result = disturbed(c, seed);
    EXPECT_EQ(result.kept_epoch, c.options.epochs);
    EXPECT_LT(rmse(result), 1.1 * rmse(undisturbed(c, 1))) << seed;
  }
}

TEST_F(StrongRecovery, ABackendWithItsOwnMemoryGetsTheUsersThatChangeOwners) {
  for (const SolverKind solver : {SolverKind::kAls, SolverKind::kSgd}) {
    ElasticCase c =
        case_of(solver, {.is_partitioned = true, .wide_above = solver == SolverKind::kAls ? 0 : kNoWideRows});
    c.options.cg_steps = 5;
    for (std::uint64_t seed = 0; seed < kSeeds; ++seed) {
      c.backend = {};
      const double expected = rmse(disturbed(c, seed));
      c.backend = [] { return make_reference_backend(); };  // Like a GPU, it keeps tables of its own.
      EXPECT_NEAR(rmse(disturbed(c, seed)), expected, solver == SolverKind::kAls ? 2e-3 : 2e-2) << seed;
    }
  }
}

TEST_F(StrongRecovery, InitialUsersThatNobodyHoldsAreDrawnAgain) {
  ElasticCase c = case_of(SolverKind::kAls, {.is_partitioned = true, .wide_above = 0, .sums_systems = true});
  c.options.epochs = 1;
  ElasticRanks ranks(c, 3);
  for (const Rank victim : {0U, 1U}) {
    ranks.train({victim, [](const OperationTag& tag) { return tag.purpose == Purpose::kItemRows; }});
  }
  ElasticRanks alone(c, 1);
  EXPECT_TRUE(same_factors(to_the_end(ranks), to_the_end(alone)));
  EXPECT_GT(ranks[2].recovery.blocks_recomputed, 0U);
}

// Why summed systems use no snapshot, though cg and momentum make users depend on what they were.
TEST_F(StrongRecovery, UsersOfSummedSystemsThatAreSolvedAnewAreNearerThanOlderOnes) {
  constexpr std::uint32_t kComplete = 6;
  for (const double momentum : {0.0, 0.4}) {
    ElasticCase c = case_of(SolverKind::kAls, {.is_partitioned = true, .wide_above = 0, .sums_systems = true});
    c.options.momentum = momentum;
    c.options.epochs = kComplete + 2;
    const auto states = ElasticRanks(c, 2).train_for_states();
    const auto loss_after = [&](const TrainingState* older) {
      ElasticRanks ranks(c, 2);
      ranks.roll_back(states.at(kComplete - 1));
      ranks.train({.adjourns = true});
      ranks.remove(1);
      ShardedTrainer& trainer = ranks[0].training->trainer();
      const auto lost_items = std::ranges::count(trainer.plan().items.owners, 1U);
      for (std::uint32_t b = 0; older != nullptr && b < trainer.plan().users.owners.size(); ++b) {
        if (trainer.plan().users.owners[b] == 0) continue;
        trainer.holdings().save({{Side::kUsers, b, kComplete}}, older->users.factors, {});
      }
      const TrainResult result = to_the_end(ranks);
      EXPECT_EQ(ranks[0].recovery.blocks_recomputed > lost_items, older == nullptr);
      return result.epochs.back().loss.value_or(NAN);
    };
    const double expected = states.at(c.options.epochs).course.last_loss.value_or(NAN);
    const double anew = loss_after(nullptr);
    EXPECT_LT(anew, 1.01 * expected);
    EXPECT_LT(anew, loss_after(&states.at(kComplete - 1)));
  }
}

TEST_F(StrongRecovery, SgdAfterALossHasTheBytesOfARunResumedFromThatEpoch) {
  ElasticCase c = case_of(SolverKind::kSgd);
  c.options.epochs = 3;
  c.options.decay = 0.1;
  const auto states = ElasticRanks(c, 3).train_for_states();
  ElasticRanks counted(c, 3);
  counted.train();
  const auto last_sums = static_cast<std::uint32_t>(ends_of_epochs(counted[0].operations).at(2));
  for (std::uint32_t count = last_sums % 5; count <= last_sums; count += 5) {
    const Rank victim = count % 3;
    ElasticRanks hit(c, 3);
    ASSERT_EQ(hit.train(cut_at_operation(victim, count)), Ending::kInterrupted);
    ElasticRanks resumed(c, 3);
    resumed.remove(victim);
    if (count % 2 == 1) {
      hit.join(victim);
      resumed.join(victim);
    }
    const TrainResult result = to_the_end(hit);
    const std::uint32_t epoch = hit[hit.ranks().front()].recovery.epoch;
    resumed.roll_back(epoch > 0 ? std::optional(states.at(epoch)) : std::nullopt);
    EXPECT_TRUE(same_factors(result, to_the_end(resumed))) << count;
  }
}

TEST_F(StrongRecovery, SgdEndsWithOneModelAfterManyChanges) {
  const ElasticCase c = case_of(SolverKind::kSgd);
  for (std::uint64_t seed = 0; seed < kSeeds; ++seed) EXPECT_EQ(disturbed(c, seed).kept_epoch, c.options.epochs);
}

TEST_F(StrongRecovery, SgdLosesTheEpochInFlightAndNothingElse) {
  ElasticCase c = case_of(SolverKind::kSgd);
  c.replicas = 3;
  ElasticRanks asked(c, 4);
  ASSERT_EQ(asked.train({.adjourns = true}), Ending::kPaused);
  asked.ask_to_leave(1);
  asked.ask_to_leave(2);
  ElasticRanks hit(c, 4);
  ASSERT_EQ(hit.train({.adjourns = true}), Ending::kPaused);
  hit.reconnect();
  ASSERT_EQ(hit.train(cut_at_sums(1, 1)), Ending::kInterrupted);
  hit.remove(2);
  EXPECT_TRUE(same_factors(to_the_end(hit), to_the_end(asked)));
  EXPECT_EQ(hit[0].recovery.epoch, 1U);
  EXPECT_EQ(hit[0].recovery.blocks_recomputed, 0U);
}

TEST_F(StrongRecovery, SgdKeepsItsBytesWhereTheResultIsInterrupted) {
  const ElasticCase c = case_of(SolverKind::kSgd);
  ElasticRanks ranks(c, 4);
  ASSERT_EQ(ranks.train({0, [](const OperationTag& tag) { return tag.purpose == Purpose::kResultRows; }}),
            Ending::kInterrupted);
  ranks.remove(2);
  const TrainResult result = to_the_end(ranks);
  EXPECT_EQ(ranks[1].recovery.blocks_recomputed, 0U);
  if (ranks[1].recovery.epoch == c.options.epochs) {  // else the last sums had come to no survivor
    EXPECT_TRUE(same_factors(result, undisturbed(c)));
  }
}

TEST_F(StrongRecovery, UsersWithoutAReplicaComeFromASnapshotOrFromTheItems) {
  ElasticCase c = case_of(SolverKind::kSgd);
  c.replicas = 1;
  c.options.epochs = 12;
  const TrainResult expected = undisturbed(c);
  TrainingState snapshot({}, *c.data, c.options);
  snapshot.users.factors = expected.users;
  std::ranges::fill(snapshot.users.rates, 10.0F);
  for (const bool has_snapshot : {false, true}) {
    ElasticRanks ranks(c, 4);
    if (has_snapshot) ranks[1].hooks.read_snapshot = [&](Side, std::span<const RowRange>) { return snapshot; };
    const auto lost = std::ranges::count(ranks[1].training->trainer().plan().users.owners, 0U);
    ASSERT_EQ(ranks.train(cut_at_sums(0, 11)), Ending::kInterrupted);
    EXPECT_LT(rmse(to_the_end(ranks)), 1.02 * rmse(expected));
    EXPECT_EQ(ranks[2].recovery.blocks_restored, has_snapshot ? lost : 0);
    EXPECT_EQ(ranks[2].recovery.blocks_recomputed, has_snapshot ? 0 : lost);
  }
}

TEST_F(StrongRecovery, AHalfSweepIsNotSolvedAgainAndOnlyTheLostShareMoves) {
  ElasticRanks ranks(case_of(SolverKind::kAls), 2);
  const ShardedTrainer& trainer = ranks[0].training->trainer();
  const auto lost =
      std::ranges::count(trainer.plan().users.owners, 1U) + std::ranges::count(trainer.plan().items.owners, 1U);
  ASSERT_EQ(ranks.train(cut_at_sums(1, 6)), Ending::kInterrupted);
  const std::uint64_t before = trainer.progress();
  to_the_end(ranks);
  EXPECT_LT(trainer.progress() - before, kUsers);  // rows
  EXPECT_EQ(ranks[0].recovery.blocks_moved, lost);
}

TEST_F(StrongRecovery, AFifthRankTakesAFifth) {
  ElasticRanks ranks(case_of(SolverKind::kAls), 4);
  ranks.join(4);
  to_the_end(ranks);
  EXPECT_GT(ranks[4].recovery.blocks_moved, 0U);
  EXPECT_LE(ranks[4].recovery.blocks_moved, 1.1 / 5 * ranks[4].recovery.blocks);
}

TEST_F(StrongRecovery, TheLastEpochCanBeSalvagedAnywhereInARecovery) {
  const ElasticCase c = case_of(SolverKind::kAls);
  ElasticCase shorter = c;
  shorter.options.epochs = 1;
  const TrainResult expected = undisturbed(shorter);
  for (std::uint64_t count = 0; count < 12; ++count) {
    ElasticRanks ranks(c, 3);
    ranks.train(cut_at_sums(0, 2));
    ASSERT_EQ(ranks.train(cut_at_operation(1, count)), Ending::kInterrupted);
    EXPECT_TRUE(same_factors(ranks[2].training->salvage().result, expected)) << count;
  }
}

TEST_F(StrongRecovery, NewcomersAloneSayThatAllIsLost) {
  ElasticRanks ranks(case_of(SolverKind::kAls), 1);
  ranks.join(1);
  ranks.remove(0);
  ranks.train();
  EXPECT_NE(ranks[1].error.find("--resume"), std::string::npos) << ranks[1].error;
  EXPECT_EQ(ranks[1].training->kept_epoch(), 0U);
}

TEST_F(StrongRecovery, ARollbackDropsWhatIsHeld) {
  const ElasticCase c = case_of(SolverKind::kAls);
  ElasticRanks ranks(c, 3);
  ranks.train(cut_at_sums(1, 4));
  ranks.roll_back(std::nullopt);
  ranks.remove(0);
  ranks[2].told.clear();
  EXPECT_TRUE(same_factors(to_the_end(ranks), undisturbed(c)));
  EXPECT_EQ(ranks[2].told.size(), c.options.epochs);
}

TEST_F(StrongRecovery, AStopOutlivesTheRankThatWasAsked) {
  ElasticRanks ranks(case_of(SolverKind::kAls), 3);
  const std::stop_source stop;
  stop.request_stop();
  ranks[1].hooks.stop = stop.get_token();
  ranks.train({1, [](const OperationTag& tag) { return tag.purpose == Purpose::kEndOfTraining; }});
  ranks.join(1);
  const TrainResult result = to_the_end(ranks);
  EXPECT_TRUE(result.was_stopped);
  EXPECT_EQ(result.kept_epoch, 1U);
}

TEST_F(StrongRecovery, NoStepBeginsInAPause) {
  ElasticRanks ranks(case_of(SolverKind::kAls), 1);
  std::atomic<int> looks{0};
  ranks[0].group.is_paused = [&] { return ++looks > 0; };
  ranks[0].group.is_void = [&] { return looks > 6; };
  EXPECT_EQ(ranks.train(), Ending::kInterrupted);
  EXPECT_LE(ranks[0].training->trainer().progress(), 1U);  // the sweep's preparation
}

}  // namespace
}  // namespace concerto::test
