// Local row numbers, and matrices and tables under them.
#include "data/local_rows.hpp"

#include <gmock/gmock.h>

#include "concerto/model/factors.hpp"

#include "data/partition.hpp"

namespace concerto {
namespace {

using testing::ElementsAre;

TEST(LocalRows, KeepGlobalNumbersByDefault) {
  const LocalRows all;
  EXPECT_EQ(all.count(10), 10U);
  EXPECT_EQ(all.local(7), 7U);
  EXPECT_EQ(all.global(7), 7U);
  EXPECT_EQ(all.local(kNoRow), kNoRow);
}

TEST(LocalRows, NumberRangesInTheirOrder) {
  const LocalRows some(std::vector<RowRange>{{2, 4}, {7, 10}});
  EXPECT_EQ(some.count(10), 5U);
  std::vector<RowIndex> local(11);
  for (RowIndex row = 0; row < 11; ++row) local[row] = some.local(row);
  EXPECT_THAT(local, ElementsAre(kNoRow, kNoRow, 0, 1, kNoRow, kNoRow, kNoRow, 2, 3, 4, kNoRow));
  for (RowIndex row = 0; row < 5; ++row) EXPECT_EQ(some.local(some.global(row)), row);
  EXPECT_EQ(some.local(RowRange{8, 10}), (RowRange{3, 5}));
}

TEST(LocalRows, SpreadLeavesOtherRowsEmpty) {
  const CompressedMatrix whole{6, 9, {0, 1, 3, 4, 6, 7, 9}, {0, 1, 2, 3, 4, 5, 6, 7, 8}, {}};
  const std::vector<RowRange> own{{1, 2}, {3, 4}};
  const CompressedMatrix window = LocalRows(std::vector{RowRange{1, 5}}).spread(local_rows(whole.view(), own), own, 6);
  EXPECT_THAT(window.offsets, ElementsAre(0, 2, 2, 4, 4));
  EXPECT_THAT(window.columns, ElementsAre(1, 2, 4, 5));
  EXPECT_EQ(LocalRows().spread(local_rows(whole.view(), own), own, 6).offsets, keep_rows(whole.view(), own).offsets);
}

TEST(LocalRows, AWindowSharesTheMemoryOfItsTable) {
  FactorTable table({6, 3, true});
  {
    FactorTable window = table.window({2, 5});
    window.row(1)[2] = 4.0F;
    window.biases()[1] = 5.0F;
    FactorTable copy = window;
    copy.row(1)[2] = 0.0F;
    EXPECT_EQ(copy.rows(), 3U);
  }
  EXPECT_EQ(table.row(3)[2], 4.0F);
  EXPECT_EQ(table.bias(3), 5.0F);
}

}  // namespace
}  // namespace concerto
