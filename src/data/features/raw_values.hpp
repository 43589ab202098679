// Converts one feature column into a sparse matrix of raw values, which are not yet weighted or scaled.
#pragma once

#include <vector>

#include "data/features/encoding.hpp"

namespace concerto {

struct RawValues {
  std::vector<RowIndex> rows;  ///< The selected rows of the table that have a cell in this column.
  CompressedMatrix matrix;     ///< One row for each element of `rows`. Its features are unsorted and may repeat.
};

/// Returns the raw feature values of `column` for the table rows that `is_wanted` selects. The cost depends only on the
/// cells of the column, not on the size of the table.
[[nodiscard]] RawValues encode_raw_values(const FeatureTable& table, const FeatureColumn& column,
                                          const ColumnEncoding& encoding, const std::vector<bool>& is_wanted);

}  // namespace concerto
