// States and what steps read stay apart where they must, with the backend's own table (cpu) and with a host copy.
#include "cluster/async/trainer/block_states.hpp"

#include <cmath>
#include <memory>
#include <vector>

#include <gtest/gtest.h>

#include "compute/backends.hpp"
#include "unit/train/small_data.hpp"

namespace concerto {
namespace {

class TablesOfARank : public testing::TestWithParam<bool> {
 protected:
  static TrainOptions of_rank_four() {
    TrainOptions options;
    options.rank = 4;
    options.solver = SolverKind::kAls;
    options.objective.biases = false;
    return options;
  }
  [[nodiscard]] std::vector<float> all_of(BlockId block, float value) const {
    std::vector<float> state(std::size_t{plan.row_count(block)} * 4, value);
    return state;
  }
  bool perform(ReplicaEffectKind kind, BlockId block, const std::vector<float>& payload = {}) {
    ReplicaEffect effect;
    effect.kind = kind;
    effect.block = block;
    return trainer.perform(effect, std::as_bytes(std::span(payload)));
  }
  void solve_users(Level level) {
    const BlockStep step{Side::kUsers, 1, {users}};
    trainer.own(step.blocks);
    trainer.prepare(step, Replicator({}, plan.blocks), level);
    trainer.run(step);
  }
  float hot_item_in_backend(Freshness freshness) {
    FactorTable items({100, 4, false});
    trainer.inspect({}, freshness, true, [&](const InspectedTables& seen) {
      seen.backend.read_rows(*seen.tables[1], {0, 100}, items);
    });
    return items.row(hot_item)[0];
  }

  ThreadPool pool{1};
  std::unique_ptr<Backend> backend = GetParam() ? make_reference_backend() : make_cpu_backend(pool);
  Dataset data = test::planted_data(100, 100);
  BlockPlan plan = plan_blocks(data.lengths(Side::kUsers), data.lengths(Side::kItems), of_rank_four(), 1,
                               Precision::kInt16, 16, {HotRows{}, HotRows{0.1, 0}});
  BlockId users = plan.block_of(Side::kUsers, 0);
  RowIndex hot_item = plan.pieces(0).front().begin;
  AsynchronousTrainer trainer{*backend, data, of_rank_four(), std::nullopt, plan};
};

TEST_P(TablesOfARank, LentRowsKeepTheirChangesUntilAnotherStateComes) {
  BlockStates items(*backend, plan, Side::kItems, 100, of_rank_four());
  items.assign({FactorTable({100, 4, false}), {}, {}});
  EXPECT_EQ(!items.store().is_shared(), GetParam());
  items.lend(0, all_of(0, 1.0F));
  items.apply_pending_states();
  items.lend(0);
  EXPECT_EQ(items.read(0), all_of(0, 0.0F));
  items.write(0, all_of(0, 2.0F));
  EXPECT_EQ(items.lent_rows(0), all_of(0, 1.0F));
  items.lend(0);
  EXPECT_EQ(items.lent_rows(0), all_of(0, 2.0F));
}

TEST_P(TablesOfARank, WhatComesDuringAStepIsTheStateAtOnceAndIsReadLater) {
  ASSERT_TRUE(perform(ReplicaEffectKind::kInstall, 0, all_of(0, 1.0F)));
  solve_users(Level::kStrong);
  ASSERT_TRUE(perform(ReplicaEffectKind::kInstall, 0, all_of(0, 2.0F)));
  EXPECT_FALSE(perform(ReplicaEffectKind::kInstall, 0, {3.0F}));
  ASSERT_TRUE(perform(ReplicaEffectKind::kReplace, users));
  EXPECT_EQ(trainer.copy_state(0).back(), 2.0F);
  EXPECT_EQ(trainer.stored_rows(1).at(std::size_t{hot_item} * 4), 2.0F);
  EXPECT_EQ(hot_item_in_backend(Freshness::kAsLastRead), 1.0F);
  EXPECT_EQ(hot_item_in_backend(Freshness::kNewest), 2.0F);
}

TEST_P(TablesOfARank, AResultThatIsNotPublishedLeavesNoTrace) {
  ASSERT_TRUE(perform(ReplicaEffectKind::kInstall, users, all_of(users, 5.0F)));
  solve_users(Level::kEventual);
  EXPECT_EQ(trainer.stored_rows(users), all_of(users, 5.0F));
  EXPECT_EQ(trainer.release(Side::kUsers).factors.row(0)[0], 5.0F);
}

TEST_P(TablesOfARank, PrecisionFollowsTheLevel) {
  const auto bytes_under = [&](Level level) {
    solve_users(level);
    EXPECT_TRUE(perform(ReplicaEffectKind::kReplace, users));
    ReplicaMessage put;
    put.kind = ReplicaMessageKind::kPut;
    put.block = users;
    return trainer.payload(put).size() / plan.row_count(users);
  };
  EXPECT_EQ(bytes_under(Level::kStrong), 16U);
  EXPECT_EQ(bytes_under(Level::kBounded), 10U);
  plan.most_payload_bytes = plan.blocks[users].bytes;
  EXPECT_EQ(bytes_under(Level::kStrong), 10U);
}

TEST_P(TablesOfARank, AMoveIsMeasuredFromTheStateBefore) {
  ASSERT_TRUE(perform(ReplicaEffectKind::kInstall, users, all_of(users, 1.0F)));
  solve_users(Level::kEventual);
  ASSERT_TRUE(perform(ReplicaEffectKind::kReplace, users));
  double norm = 0.0;
  double distance = 0.0;
  for (const double value : trainer.copy_state(users)) {
    norm = std::hypot(norm, value);
    distance = std::hypot(distance, value - 1.0);
  }
  EXPECT_NEAR(trainer.last_move(users).norm / norm, 1.0, 1e-4);
  EXPECT_NEAR(trainer.last_move(users).distance / distance, 1.0, 1e-4);
}

INSTANTIATE_TEST_SUITE_P(WithHostCopy, TablesOfARank, testing::Bool());

}  // namespace
}  // namespace concerto
