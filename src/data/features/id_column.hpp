// Finds the column of a feature file that has the ids of the interactions.
#pragma once

#include <cstddef>
#include <string_view>

#include "data/features/feature_table.hpp"

namespace concerto {

/// The name of a data frame's unnamed index, which may have the ids but is never a feature.
inline constexpr std::string_view kFrameIndex = "(index)";

/// The lower the result, the likelier a column of this name has the ids. Other names give npos.
[[nodiscard]] std::size_t id_likelihood(std::string_view name, const FeatureFileOptions& options);

/// Compares the names of the columns, and how many known ids each has. Adds a warning to the table if in doubt.
[[nodiscard]] std::size_t find_id_column(FeatureTable& table, const FeatureFileOptions& options);

}  // namespace concerto
