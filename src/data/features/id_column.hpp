// Finds the column of a feature file that holds the user or item ids.
#pragma once

#include <cstddef>
#include <string_view>

#include "data/features/feature_table.hpp"

namespace concerto {

/// The column name that is given to the unnamed index of a data frame. The index may hold the ids, but is never used as
/// a feature.
inline constexpr std::string_view kFrameIndex = "(index)";

/// Ranks `name` as a name for the id column. A lower result means a more likely name. Returns npos if `name` is not a
/// known name of an id column.
[[nodiscard]] std::size_t id_name_priority(std::string_view name, const FeatureFileOptions& options);

/// Returns the position of the id column, based on the name of each column and the number of known ids in it. Adds a
/// warning to `table` if the choice is uncertain.
[[nodiscard]] std::size_t find_id_column(FeatureTable& table, const FeatureFileOptions& options);

}  // namespace concerto
