// The entries of any rows or columns, in the rows and columns of the whole matrix. Ranges ascend, apart.
#pragma once

#include <span>

#include "concerto/data/dataset.hpp"

namespace concerto {

/// As Dataset::rows, but ranges need not be whole chunks, and rows that have entries in `held` are taken from there
/// and not read. `held`: an earlier result, or without rows.
[[nodiscard]] CompressedMatrix select_rows(const Dataset& data, Side side, std::span<const RowRange> rows,
                                           const CompressedRows& held = {});

/// `columns`: at least one range. Looks at the entries from the first range to the last.
[[nodiscard]] CompressedMatrix select_columns(const CompressedRows& matrix, std::span<const RowRange> columns);

}  // namespace concerto
