// A trained model whose matrices are partitioned is completed after a loss, by the remaining workers or by one alone.
#include "cluster/recovery/lost_blocks.hpp"

#include <mutex>

#include <gtest/gtest.h>

#include "cluster/run/spread_model.hpp"
#include "support/thread_team.hpp"
#include "unit/cluster/sync/elastic_ranks.hpp"
#include "unit/cluster/sync/ranks.hpp"

namespace concerto::test {
namespace {

/// What a worker does with its result: it puts the factors into a model, which then reads them on demand.
struct WorkersModel {
  WorkersModel(const Case& c, TrainResult result, MirrorCopy mirrors) {
    model.users = std::move(result.users);
    model.items = std::move(result.items);
    TrainOptions options = c.options;
    options.objective.mean = mean = result.mean;
    spread.emplace(model, LostRowProblem{*backend, *c.data, options, c.layout.home}, std::move(mirrors));
  }

  TrainResult completed_alone() {
    spread->complete_alone({});
    spread->restore(model);
    TrainResult whole;
    whole.users = model.read_users ? model.read_users({0, model.users.rows()}) : model.users;
    whole.items = model.read_items ? model.read_items({0, model.items.rows()}) : model.items;
    whole.mean = mean;
    return whole;
  }

  ThreadPool pool{1};
  std::unique_ptr<Backend> backend = make_cpu_backend(pool);
  Model model;
  double mean = 0.0;
  std::optional<SpreadModel> spread;
};

class LostBlocks : public ::testing::TestWithParam<const char*> {
 protected:
  LostBlocks() { c.options.epochs = 8; }

  /// Returns layouts with kept mirrors, with the other home side if there is one, and without any lasting mirror.
  [[nodiscard]] std::vector<ShardedOptions> layouts() const {
    const Side other_home = c.options.solver == SolverKind::kSoftmax ? Side::kUsers : Side::kItems;
    const EntryIndex threshold = c.options.traits().sums_over_users ? 8 : kNoWideRows;
    return {{.is_partitioned = true},
            {.is_partitioned = true, .home = other_home, .wide_above = threshold, .sums_systems = true},
            {.is_partitioned = true, .fetch_rounds = 2}};
  }

  /// Returns by how much the loss exceeds that of `trained`, as a share of what matrices of zeros would add.
  [[nodiscard]] double share_lost(const TrainResult& result, const TrainResult& trained) const {
    TrainResult zeros = trained;
    zeros.items = FactorTable(trained.items.shape());
    const auto loss = [&](const TrainResult& of) { return WholeModel(*c.data, of).loss(c.options.objective); };
    return (loss(result) - loss(trained)) / (loss(zeros) - loss(trained));
  }

  void expect_mirrored_rows(const TrainResult& result, const TrainResult& trained, const MirrorCopy& mirrors) const {
    const Side side = other_side(c.layout.home);
    for (const RowIndex row : mirrors.rows != nullptr ? *mirrors.rows : std::vector<RowIndex>())
      ASSERT_EQ(largest_difference(factors_of(result, side), factors_of(trained, side), {row, row + 1}), 0.0F) << row;
  }

  Case c = case_of_solver(GetParam());
};

TEST_P(LostBlocks, ComeFromMirrorsOrAreSolvedAgainByTheRemainingWorkers) {
  for (const ShardedOptions& layout : layouts()) {
    SCOPED_TRACE(describe(c.layout = layout));
    Ranks run(c, 3);
    run.run();
    std::vector<TrainResult> parts(3);
    for (Rank r = 0; r < 3; ++r) parts[r] = run.member(r).trainer->finish();
    const TrainResult trained = join_results(parts);
    const ShardPlan& before = run.member(0).trainer->plan();
    TrainResult result = trained;
    std::mutex mutex;
    run_as_team(2, [&](const data::Team& team) {
      const auto rank = static_cast<Rank>(team.index());
      WorkersModel mine(c, parts[rank], run.member(rank).trainer->result_mirrors());
      ShardedOptions two = layout;
      two.ranks = 2;
      two.lineups = {{0, 1, 2}, {0, 1}};
      ShardPlan plan = shard_plan(*c.data, c.options, two);
      EXPECT_EQ(mine.spread->locate(plan, team),
                std::ranges::count(before.users.owners, 2U) + std::ranges::count(before.items.owners, 2U));
      mine.spread->restore(mine.model);
      const std::scoped_lock lock(mutex);
      for (const RowRange rows : owned_rows(plan.users, rank))
        result.users.copy_rows(mine.model.read_users(rows), {0, rows.size()}, rows.begin);
      for (const RowRange rows : owned_rows(plan.items, rank))
        result.items.copy_rows(mine.model.read_items(rows), {0, rows.size()}, rows.begin);
    });
    for (const Rank survivor : {0U, 1U}) {
      expect_mirrored_rows(result, trained, run.member(survivor).trainer->result_mirrors());
      for (const RowRange rows : owned_rows(before.users, survivor))
        EXPECT_EQ(largest_difference(result.users, trained.users, rows), 0.0F);
    }
    EXPECT_LT(share_lost(result, trained), 0.02);
  }
}

TEST_P(LostBlocks, AreMadeAgainByASoleSurvivor) {
  for (const ShardedOptions& layout : layouts()) {
    SCOPED_TRACE(describe(c.layout = layout));
    Ranks run(c, 3);
    run.run();
    std::vector<TrainResult> parts(3);
    for (Rank r = 0; r < 3; ++r) parts[r] = run.member(r).trainer->finish();
    const MirrorCopy mirrors = run.member(1).trainer->result_mirrors();
    const TrainResult result = WorkersModel(c, parts[1], mirrors).completed_alone();
    expect_mirrored_rows(result, join_results(parts), mirrors);
    EXPECT_LT(share_lost(result, join_results(parts)), 0.1);
  }
}

TEST_P(LostBlocks, AreMadeAgainByAWorkerThatIsLeftAloneWithinAnEpoch) {
  for (const ShardedOptions& layout : layouts()) {
    SCOPED_TRACE(describe(c.layout = layout));
    c.test = c.validation = nullptr;
    c.options.epochs = 6;
    std::vector<int> exchanges;
    Ranks counted(c, 2, 2);
    counted.before_exchange = [&] { exchanges.push_back(static_cast<int>(counted.member(1).epochs.size())); };
    counted.run();
    const TrainResult trained = counted.joined_result();
    const auto last = std::ranges::equal_range(exchanges, 5);
    for (auto cut = last.begin(); cut < last.end(); cut += std::min(last.end() - cut, std::ssize(last) / 3 + 1)) {
      Ranks run(c, 2, 2);
      ASSERT_TRUE(cut_off(run, static_cast<int>(cut - exchanges.begin())));
      ShardedTrainer& trainer = *run.member(1).trainer;
      Salvage salvage = trainer.salvage();
      EXPECT_EQ(salvage.result.kept_epoch, 5U);
      EXPECT_GT(salvage.remade_users, 0U);
      EXPECT_FALSE(salvage.result.final_test);
      const TrainResult result = WorkersModel(c, std::move(salvage.result), trainer.result_mirrors()).completed_alone();
      EXPECT_LT(share_lost(result, trained), 0.1) << cut - last.begin();
    }
  }
}

TEST_P(LostBlocks, AreMadeAgainByAWorkerThatIsLeftAloneInARecovery) {
  c.layout = layouts()[1];
  c.options.epochs = 6;
  const ElasticCase job{c.data, {}, c.options, c.layout};
  const TrainResult trained = undisturbed(job, 3);
  const auto lose_first = [](ElasticRanks& ranks) { ranks.train(cut_at_sums(0, 6)); };
  ElasticRanks counted(job, 3);
  lose_first(counted);
  counted.train();
  const std::uint64_t operations = ends_of_epochs(counted[2].operations).front();
  const auto after_recovery = std::ranges::count(counted[2].operations, Purpose::kRecovery, &OperationTag::purpose);
  for (const std::uint64_t count : {std::uint64_t{1}, static_cast<std::uint64_t>(after_recovery - 1), operations - 1}) {
    ElasticRanks ranks(job, 3);
    lose_first(ranks);
    ASSERT_EQ(ranks.train(cut_at_operation(1, count)), ElasticRanks::Ending::kInterrupted);
    Salvage salvage = ranks[2].training->salvage();
    EXPECT_EQ(salvage.result.kept_epoch, 5U);
    const MirrorCopy mirrors = ranks[2].training->trainer().result_mirrors();
    EXPECT_LT(share_lost(WorkersModel(c, std::move(salvage.result), mirrors).completed_alone(), trained), 0.1) << count;
  }
}

INSTANTIATE_TEST_SUITE_P(Solvers, LostBlocks,
                         ::testing::Values("Momentum", "Subspace", "Dislikes", "Priors", "Softmax"),
                         [](const auto& one) { return one.param; });

}  // namespace
}  // namespace concerto::test
