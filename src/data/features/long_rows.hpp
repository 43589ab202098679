// Feature files with one line for each id, feature and value.
#pragma once

#include "data/features/feature_table.hpp"

namespace concerto {

/// If two columns may be the features and their values, moves them to the front and gives them a cell for each line,
/// even a missing one. The rows of the cells are line numbers below `lines`.
void align_long_rows(std::vector<FeatureColumn>& columns, RowIndex lines);

/// Whether the first two columns are aligned in this way.
[[nodiscard]] bool may_have_long_rows(const FeatureTable& table);

/// Whether they also look like features and values. Any other columns are ordinary ones.
[[nodiscard]] bool has_long_rows(const FeatureTable& table);

/// Whether the values of long rows are the weights of many features, as with words and tags. Otherwise each feature is
/// a property with values of its own kind, such as a price or a color.
[[nodiscard]] bool has_weighted_features(const FeatureTable& table);

/// Turns long rows into one column of features with weights. Throws Error{kBadInput} if a value is not a number.
void weigh_long_rows(FeatureTable& table, bool is_first_version);

/// Turns long rows into a column for each feature.
void pivot_long_rows(FeatureTable& table);

}  // namespace concerto
