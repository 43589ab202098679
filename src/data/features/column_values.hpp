// The values of one column as a sparse matrix, before they are weighted and scaled.
#pragma once

#include <vector>

#include "data/features/encoding.hpp"

namespace concerto {

struct ColumnValues {
  std::vector<RowIndex> rows;  ///< The rows of the table that have a cell.
  CompressedMatrix matrix;     ///< A row for each of them. Its features are in no order, and may repeat.
};

/// `is_wanted` selects rows of the table. The cost depends only on the column's cells.
[[nodiscard]] ColumnValues values_of_column(const FeatureTable& table, const FeatureColumn& column,
                                            const ColumnEncoding& encoding, const std::vector<bool>& is_wanted);

}  // namespace concerto
