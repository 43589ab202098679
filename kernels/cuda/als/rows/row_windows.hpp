// The rows that go into one dense product, so that a row's result does not depend on which others a step has.
//
// cuBLAS chooses its kernel, and with it the order of each sum, by the shape of a product, and need not treat all rows
// of one alike. So a table is cut into windows by its own size alone, and a product is always that of a whole window,
// each row at its place. What comes out for rows that were not asked for is not read.
#pragma once

#include <algorithm>

#include "concerto/base/ids.hpp"

namespace concerto::cuda {

struct RowWindows {
  RowIndex table_rows = 0;
  RowIndex window_rows = 1;  ///< of all but the last

  /// The window in which a row of the table lies.
  [[nodiscard]] constexpr RowRange of(RowIndex row) const noexcept {
    const RowIndex begin = row - row % window_rows;
    return {begin, begin + std::min(window_rows, table_rows - begin)};
  }
  /// All windows in which `rows` lie, which are not none.
  [[nodiscard]] constexpr RowRange around(RowRange rows) const noexcept {
    return {of(rows.begin).begin, of(rows.end - 1).end};
  }
};

}  // namespace concerto::cuda
