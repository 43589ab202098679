// The generator of ratings on the simulated GPU.
#include "device_ratings.hpp"

#include <algorithm>
#include <tuple>
#include <vector>

#include <gtest/gtest.h>

namespace concerto::bench {
namespace {

using Triples = std::vector<std::tuple<RowIndex, RowIndex, float>>;

/// Returns the user, item and value of each rating, in the order in which they are stored.
Triples triples_of(const CompressedMatrix& matrix, bool rows_are_users) {
  Triples triples;
  for (RowIndex row = 0; row < matrix.rows; ++row) {
    for (EntryIndex k = matrix.offsets[row]; k < matrix.offsets[row + 1]; ++k) {
      const RowIndex column = matrix.columns[k];
      EXPECT_LT(column, matrix.column_count);
      EXPECT_TRUE(k == matrix.offsets[row] || matrix.columns[k - 1] <= column);
      triples.emplace_back(rows_are_users ? row : column, rows_are_users ? column : row, matrix.values[k]);
    }
  }
  return triples;
}

TEST(DeviceRatings, BothOrientationsHoldTheSameSortedRatings) {
  const cuda::Stream stream;
  cuda::MemoryPool pool;
  const RatingsShape shape{37, 23, 300};
  const DeviceRatings ratings = make_ratings(stream, pool, shape);
  Triples by_item = triples_of(copy_to_host(stream, *ratings.by_item), false);
  std::ranges::sort(by_item);
  EXPECT_EQ(by_item.size(), shape.entries);
  EXPECT_EQ(triples_of(copy_to_host(stream, *ratings.by_user), true), by_item);
}

}  // namespace
}  // namespace concerto::bench
