// Selects the interactions of arbitrary rows or columns. Results keep the row and column numbers of the whole matrix.
// Ranges must be ascending and disjoint.
#pragma once

#include <span>

#include "data/dataset.hpp"

namespace concerto {

/// Works like `Dataset::rows`, but the ranges need not be whole chunks. Rows that have interactions in `held` are
/// copied from there instead of being read. `held` must be an earlier result or empty.
[[nodiscard]] CompressedMatrix select_rows(const Dataset& data, Side side, std::span<const RowRange> rows,
                                           const CompressedRows& held = {});

/// Returns the interactions in `columns`, which must contain at least one range. Scans all interactions between the
/// first range and the last.
[[nodiscard]] CompressedMatrix select_columns(const CompressedRows& matrix, std::span<const RowRange> columns);

}  // namespace concerto
