// Which rows are hot, that every row is in one block, and the entries of such blocks.
#include <algorithm>
#include <vector>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"
#include "cluster/async/trainer/asynchronous.hpp"
#include "cluster/async/trainer/entry_selection.hpp"
#include "data/partition.hpp"
#include "unit/train/small_data.hpp"

namespace concerto {
namespace {

BlockPlan plan_with_hot(const Dataset& data, double share, SolverKind solver = SolverKind::kAls) {
  TrainOptions options;
  options.solver = solver;
  const HotRows hot{share, 1};
  return plan_blocks(data.lengths(Side::kUsers), data.lengths(Side::kItems), options, 4, Precision::kFp32, 16,
                     {hot, hot});
}

bool have_same_entries(const CompressedMatrix& a, const CompressedMatrix& b) {
  return a.column_count == b.column_count && a.offsets == b.offsets && a.columns == b.columns && a.values == b.values;
}

TEST(BlockPlan, TheLongestRowsAreHot) {
  const Dataset data = test::planted_data(200, 300);
  const BlockPlan plan = plan_with_hot(data, 0.05);
  std::vector<EntryIndex> hot;
  std::vector<EntryIndex> others;
  for (RowIndex r = 0; r < 300; ++r) {
    const ReplicatedBlock& block = plan.blocks[plan.block_of(Side::kItems, r)];
    (block.is_hot ? hot : others).push_back(data.lengths(Side::kItems).count(r));
    EXPECT_EQ(block.max_lag == 1U, block.is_hot);
  }
  ASSERT_EQ(hot.size(), 15U);
  EXPECT_GE(std::ranges::min(hot), std::ranges::max(others));
}

TEST(BlockPlan, EveryRowIsInOneBlockAndIsStoredWhereItWas) {
  const Dataset data = test::planted_data(200, 129);
  for (const double share : {1e-9, 0.3, 1.0}) {
    BlockPlan plan = plan_with_hot(data, share);
    std::vector<BlockId> all;
    for (BlockId b = 0; b < plan.blocks.size(); ++b) {
      EXPECT_GT(plan.row_count(b), 0U);
      all.push_back(b);
    }
    EXPECT_TRUE(plan.blocks.front().is_hot);
    EXPECT_EQ(plan.rows_of(all, Side::kUsers), (std::vector<RowRange>{{0, 200}}));
    EXPECT_EQ(plan.rows_of(all, Side::kItems), (std::vector<RowRange>{{0, 129}}));
    std::erase(plan.rows, RowRange{});
    EXPECT_EQ(plan.rows, plan_with_hot(data, 0.0).rows);
  }
}

TEST(BlockPlan, UsersThatOnlyTheirOwnerReadsAreNotHot) {
  for (const ReplicatedBlock& block : plan_with_hot(test::planted_data(200, 100), 0.1, SolverKind::kSgd).blocks) {
    EXPECT_FALSE(block.is_hot && block.table == Side::kUsers);
  }
}

TEST(EntrySelection, GivesTheEntriesOfAnyBlocksWhateverWasHeld) {
  const Dataset data = test::planted_data(100, 500);
  const BlockPlan plan = plan_with_hot(data, 0.1);
  ThreadPool pool(1);
  Random random(1);
  CompressedMatrix held;
  for (BlockId round = 0; round < 20; ++round) {
    std::vector<BlockId> chosen;
    for (BlockId b = 0; b < plan.blocks.size(); ++b) {
      if (b == round % 8 || random.below(2) == 0) chosen.push_back(b);
    }
    const std::vector<RowRange> rows = plan.rows_of(chosen, Side::kItems);
    held = select_rows(data, Side::kItems, rows, held.view());
    EXPECT_TRUE(have_same_entries(held, keep_rows(data.by_item(), rows)));
    EXPECT_TRUE(have_same_entries(select_columns(data.by_user(), rows), transpose(held.view(), pool)));
  }
}

TEST(EntrySelection, ChunksThatAreHeldAreNotReadAgain) {
  const Dataset data = test::planted_data(200, 100);
  CompressedMatrix held = select_rows(data, Side::kUsers, std::vector<RowRange>{{0, 64}});
  held.values.front() = -77.0F;
  EXPECT_EQ(select_rows(data, Side::kUsers, std::vector<RowRange>{{0, 128}}, held.view()).values.front(), -77.0F);
}

}  // namespace
}  // namespace concerto
