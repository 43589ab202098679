// Fixed row ranges ("windows") for dense products, which make a row's result independent of the other rows in a step.
//
// cuBLAS chooses its kernel, and thus the order of summation, by the shape of a product, and may treat rows differently
// depending on their position. A factor matrix is therefore divided into windows that depend only on its size. Every
// product covers a whole window, with each row at a fixed position. Results for rows that were not requested are
// ignored.
#pragma once

#include <algorithm>

#include "concerto/base/ids.hpp"

namespace concerto::cuda {

struct RowWindows {
  RowIndex table_rows = 0;
  RowIndex window_rows = 1;  ///< The size of every window except the last.

  /// Returns the window that contains `row`.
  [[nodiscard]] constexpr RowRange window_of(RowIndex row) const noexcept {
    const RowIndex begin = row - row % window_rows;
    return {begin, begin + std::min(window_rows, table_rows - begin)};
  }
  /// Returns the union of the windows that overlap `rows`, which must not be empty.
  [[nodiscard]] constexpr RowRange covering(RowRange rows) const noexcept {
    return {window_of(rows.begin).begin, window_of(rows.end - 1).end};
  }
};

}  // namespace concerto::cuda
