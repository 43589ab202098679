// Blocks that are cut by bytes, and the tiles by which many threads share them.
#include "compute/sgd_order.hpp"
#include "conformance/sweep_case.hpp"
#include "data/dataset.hpp"
#include "sgd/sgd_grid.hpp"
#include "support/same_bytes.hpp"

namespace concerto::test::of_sgd_tiles {
namespace {

TEST(SgdBlocks, AreTheFewestWhoseItemsFitTheCache) {
  const auto blocks = [](EntryIndex entries, RowIndex items, std::uint64_t rank) {
    return sgd_blocks_by_bytes(entries, 100'000, items, items * rank * sizeof(float));
  };
  EXPECT_EQ(sgd_blocks_per_side(9'000'000, 100'000, 10'000), 16U);
  EXPECT_EQ(blocks(9'000'000, 10'000, 16), 8U);
  EXPECT_EQ(blocks(9'000'000, 10'000, 128), 13U);
  EXPECT_EQ(blocks(9'000'000, 10'000, 256), 25U);
  EXPECT_EQ(blocks(9'000'000, 500'000, 64), 16U);  // No number of blocks would make them fit.
  EXPECT_EQ(blocks(1'000'000, 10'000, 128), 8U);   // Small data keeps its order.
  EXPECT_EQ(sgd_blocks_by_bytes(9'000'000, 100'000, 10'000, 1'000'000, cuda_sgd_limits()), 132U);
}

TEST(SgdTiles, GiveTheBytesOfWholeBlocksAndTheOrderOfTheReference) {
  constexpr RowIndex kUsers = 9'000, kItems = 2'000;
  constexpr std::uint32_t kRank = 4;
  const CompressedMatrix by_user =
      rows_of_lengths(kUsers, kItems, Values::kRatings, [](RowIndex row) { return 100 + row % 450; });
  ASSERT_EQ(sgd_blocks_per_side(by_user.columns.size(), kUsers, kItems), 9U);
  ThreadPool one(1);
  const CompressedMatrix by_item = transpose(by_user.view(), one);
  std::uint32_t tiles = 0;
  const auto items_after_an_epoch = [&](Backend& backend) {
    FactorTable items = random_table({kItems, kRank, false}, 2);
    const auto user_buffer = backend.create_table({kUsers, kRank, false});
    const auto item_buffer = backend.create_table(items.shape());
    backend.write_rows(*user_buffer, {0, kUsers}, random_table({kUsers, kRank, false}, 1));
    backend.write_rows(*item_buffer, {0, kItems}, items);
    const auto grid = backend.load_grid_of_rank(by_user.view(), by_item.view(), {}, kRank);
    if (const auto* own = dynamic_cast<const cpu::GridBuffer*>(grid.get())) tiles = own->tiles;
    SgdStep step{grid.get(), user_buffer.get(), item_buffer.get(), {}};
    step.objective.mean = 2.75;
    backend.sgd_epoch(step);
    backend.read_rows(*item_buffer, {0, kItems}, items);
    return items;
  };
  const FactorTable whole = items_after_an_epoch(*make_cpu_backend(one));
  EXPECT_EQ(tiles, 1U);
  EXPECT_LT(largest_row_error(whole, items_after_an_epoch(*make_reference_backend())), 1e-4);
  for (const auto& [threads, expected_tiles] : {std::pair(9U, 2U), std::pair(64U, 3U)}) {
    ThreadPool pool(threads);
    EXPECT_TRUE(same_bytes(whole, items_after_an_epoch(*make_cpu_backend(pool))));
    EXPECT_EQ(tiles, expected_tiles);
  }
}

}  // namespace
}  // namespace concerto::test::of_sgd_tiles
