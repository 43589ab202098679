// Chooses the role of each feature column, based on the rows (users or items) that have interactions.
#pragma once

#include <vector>

#include "data/features/encoding.hpp"

namespace concerto {

/// Returns an initial encoding for each column, with its role, its tokens or knots, and weights that have not been
/// learned yet. `is_trained` marks the rows that have interactions, and a column that is empty in these rows is
/// ignored. Also parses the numeric columns of `table` and adds warnings to it. Throws Error{kBadInput} if the values
/// of a column give no features in the role that `roles` assigns to it.
[[nodiscard]] std::vector<ColumnEncoding> survey_columns(FeatureTable& table, const std::vector<bool>& is_trained,
                                                         const std::vector<RoleOverride>& roles);

/// Returns the separator with which `CellSplitter` should split the cells of `column`. `rows` is the number of rows in
/// the table.
[[nodiscard]] char list_separator(const FeatureColumn& column, RowIndex rows);

}  // namespace concerto
