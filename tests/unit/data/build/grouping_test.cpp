// The ways of grouping that only many entries reach.
#include "data/build/grouping.hpp"

#include <gtest/gtest.h>

namespace concerto::test::of_grouping {
namespace {

TEST(Grouping, InPlaceEveryEntryReachesItsRowOnAnyNumberOfThreads) {
  constexpr RowIndex kEntries = (1U << 24U) + 1001, kRows = 50'000;
  // The first order leaves the threads few entries without room, and the second nearly all.
  for (const unsigned threads : {3U, 16U}) {
    const auto row_of = [threads](RowIndex entry) -> RowIndex {
      if (entry % 7 == 0) return 123;  // one giant row
      return threads == 3 ? entry / 5 * 2654435761U % kRows : (kEntries - entry) / (kEntries / kRows + 1);
    };
    RowEntries entries{std::vector<RowIndex>(kEntries), std::vector<RowIndex>(kEntries), {}, {}};
    for (RowIndex entry = 0; entry < kEntries; ++entry) entries.rows[entries.columns[entry] = entry] = row_of(entry);
    ThreadPool pool(threads);
    const CompressedMatrix matrix = group_by_row(std::move(entries), kRows, kEntries, pool).matrix;
    ASSERT_EQ(matrix.offsets.back(), kEntries);
    std::vector<bool> is_seen(kEntries);
    std::size_t wrong = 0;
    for (RowIndex row = 0; row < kRows; ++row) {
      for (const RowIndex entry : matrix.view().row_columns(row)) {
        wrong += row_of(entry) != row || is_seen[entry] ? 1 : 0;
        is_seen[entry] = true;
      }
    }
    EXPECT_EQ(wrong, 0U) << threads;
  }
}

TEST(Grouping, BandsKeepTheOrderWithinEachRow) {
  constexpr RowIndex kEntries = 600'001;
  ThreadPool pool(3);
  for (const RowIndex rows : {4096U, 70'001U, 2'000'000U}) {
    const auto row_of = [rows](RowIndex entry) { return entry % 7 == 0 ? rows - 1 : entry * 2654435761U % rows; };
    RowEntries entries;
    for (RowIndex entry = 0; entry < kEntries; ++entry) {
      entries.rows.push_back(row_of(entry));
      entries.columns.push_back(entry);
      entries.values.push_back(static_cast<float>(entry));
      entries.times.push_back(entry);
    }
    const GroupedEntries grouped = group_by_row(std::move(entries), rows, kEntries, pool);
    const CompressedMatrix& matrix = grouped.matrix;
    std::size_t right = 0;
    for (RowIndex row = 0; row < rows; ++row) {
      for (EntryIndex e = matrix.offsets[row]; e < matrix.offsets[row + 1]; ++e) {
        const RowIndex entry = matrix.columns[e];
        const bool is_whole = matrix.values[e] == static_cast<float>(entry) && grouped.times.times[e] == entry;
        const bool ascends = e == matrix.offsets[row] || matrix.columns[e - 1] < entry;
        right += row_of(entry) == row && is_whole && ascends ? 1 : 0;
      }
    }
    EXPECT_EQ(right, kEntries) << rows;
  }
}

}  // namespace
}  // namespace concerto::test::of_grouping
