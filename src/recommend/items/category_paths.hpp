// Finds the lists and the category paths in a column of a catalog, such as "Home > Lights, Sale" or "Home/Lights".
#pragma once

#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "data/features/feature_table.hpp"

namespace concerto {

/// How the cells of a column are written.
struct CellSyntax {
  CellSyntax(const FeatureColumn& column, RowIndex rows);

  char level_mark = '\0';  ///< The separator between the levels of a path, or 0 if the column has no paths.
  char separator = '|';    ///< The separator between the elements of a list.
};

/// Returns the nonempty levels of a path. A value that is not a path has one level.
[[nodiscard]] std::vector<std::string_view> levels_of(std::string_view path, char level_mark);

/// Returns the form in which paths are compared, which has ">" between the levels and ignores case and spacing.
[[nodiscard]] std::string path_key(std::span<const std::string_view> levels);

}  // namespace concerto
