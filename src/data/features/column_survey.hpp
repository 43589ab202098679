// Chooses the role of each column from the rows that have interactions.
#pragma once

#include <vector>

#include "data/features/encoding.hpp"

namespace concerto {

/// Returns an encoding for each column, with its tokens or knots and with weights of 1. Reads the columns of numbers,
/// and adds warnings to the table. Throws Error{kBadInput} if a given role does not fit.
[[nodiscard]] std::vector<ColumnEncoding> survey_columns(FeatureTable& table, const std::vector<bool>& is_trained,
                                                         const std::vector<GivenRole>& roles);

/// Returns the separator for CellSplitter that suits a column of a table with so many rows.
[[nodiscard]] char list_separator(const FeatureColumn& column, RowIndex rows);

}  // namespace concerto
