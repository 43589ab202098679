// Handles feature files in long format ("long rows"), in which each line holds an id, a feature and a value.
#pragma once

#include "data/features/feature_table.hpp"

namespace concerto {

/// Looks for two columns that could hold the feature names and the values. Moves them to the front and pads them with
/// empty cells where necessary, so that their cells correspond one to one. The `rows` of each column must hold line
/// numbers less than `lines`.
void align_long_rows(std::vector<FeatureColumn>& columns, RowIndex lines);

/// Returns whether the first two columns could be features and values, as arranged by `align_long_rows`.
[[nodiscard]] bool may_have_long_rows(const FeatureTable& table);

/// Returns whether `may_have_long_rows` holds and the names and contents of the first two columns also suggest long
/// format. Any further columns are ordinary feature columns.
[[nodiscard]] bool has_long_rows(const FeatureTable& table);

/// Returns whether the values of a long-format table are the weights of many features, such as words or tags. Otherwise
/// each feature is a property with its own type of value, such as a price or a color.
[[nodiscard]] bool has_weighted_features(const FeatureTable& table);

/// Merges the feature and value columns into one column of weighted features. Throws Error{kBadInput} if a value is not
/// a number.
void convert_to_weighted_column(FeatureTable& table, bool is_first_version);

/// Pivots a long-format table, so that each distinct feature becomes a column.
void pivot_long_rows(FeatureTable& table);

}  // namespace concerto
