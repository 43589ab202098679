// An index of one column of a catalog, which answers filters and groups the items for caps.
#pragma once

#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "data/features/column_numbers.hpp"
#include "data/features/feature_table.hpp"
#include "recommend/items/item_filter.hpp"

namespace concerto {

/// How a column writes lists and category paths, such as "Home > Lights, Sale" or "Home/Lights".
struct CellSyntax {
  CellSyntax(const FeatureColumn& column, RowIndex rows);

  char level_mark = '\0';  ///< The separator between the levels of a path, or 0 if the column has no paths.
  char separator = '|';    ///< The separator between the elements of a list.
};

/// A cell matches these values: its whole text, each element of a list, each level of a path, and each prefix of a
/// path, with or without the root that all paths share. Thread-safe.
class ColumnValues {
 public:
  /// `column` must outlive the index.
  ColumnValues(const FeatureColumn& column, RowIndex rows);

  /// Returns the distinct elements and levels, each in its first spelling.
  [[nodiscard]] const Vocabulary& names() const noexcept { return names_; }
  /// Returns, for each row, the values that count toward a cap: its list elements and its whole category paths. If a
  /// row has several, two kinds are omitted: ancestors of its other paths, and values that every nonempty row has.
  [[nodiscard]] CompressedRows groups() const noexcept { return groups_.view(); }

  // The next two functions throw Error{kBadInput} for a bound that cannot be compared with the column.

  /// Adds a warning for each wanted value that no item has. Skips duplicates, and stops at ten warnings.
  /// Also throws if no item has an excluded value, but one has nearly the same.
  void check(const ItemCondition& condition, std::vector<std::string>& warnings) const;
  /// Clears `passes` for the rows that do not satisfy the condition.
  void keep_passing(const ItemCondition& condition, std::vector<bool>& passes) const;

 private:
  // In the members below, a cell is an index into the column's distinct texts.

  struct Numbers {
    DetectedNumberStyle reading;
    std::vector<std::pair<double, std::uint32_t>> cells;  ///< Pairs of a number and its cell, sorted by number.
    bool are_amounts = false;  ///< Whether "=" also matches equal numbers with another spelling.
  };

  void for_each_element(const auto& visit) const;
  std::uint32_t add_value(std::uint32_t cell, std::span<const std::string_view> levels);
  [[nodiscard]] const Numbers& numbers() const;
  [[nodiscard]] std::optional<double> parse_filter_number(const std::string& value) const;
  [[nodiscard]] double parse_bound(const ItemBound& bound) const;
  /// Calls `visit` for each cell that matches `value`, until `visit` returns true. Returns whether it did.
  bool find_cells(const std::string& value, const auto& visit) const;
  void check_excluded_value(const std::string& value) const;
  [[nodiscard]] std::string suggestion_for(const std::string& value) const;

  const FeatureColumn& column_;
  CellSyntax syntax_;
  Vocabulary keys_;                                             // The distinct values, in the form of `path_key`.
  std::vector<std::string> spellings_;                          // The first spelling of each key.
  std::vector<std::pair<std::uint32_t, std::uint32_t>> cells_;  // Sorted pairs of a key and a cell that matches it.
  Vocabulary names_;
  CompressedMatrix groups_;
  mutable std::once_flag numbers_once_;
  mutable Numbers numbers_;
};

}  // namespace concerto
