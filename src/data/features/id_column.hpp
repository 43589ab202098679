// Finds the column of a feature file that holds the user or item ids.
#pragma once

#include <cstddef>
#include <string_view>

#include "data/features/feature_table.hpp"

namespace concerto {

/// The name that is given to an unnamed column, such as the index of a data frame. Such a column may hold the ids, but
/// is never used as a feature.
inline constexpr std::string_view kFrameIndex = "(index)";

/// Ranks `name` as a name for the id column. A lower result means a more likely name. Returns npos if `name` is not a
/// known name of an id column.
[[nodiscard]] std::size_t id_name_priority(std::string_view name, const FeatureFileOptions& options);

/// Returns the position of the id column. A column that has the id role or was the id column in training is taken
/// directly. Otherwise the choice is based on the name of each column and the number of known ids in it, and a warning
/// may be added to `table` if it is uncertain.
[[nodiscard]] std::size_t find_id_column(FeatureTable& table, const FeatureFileOptions& options);

}  // namespace concerto
