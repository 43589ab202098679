// Chooses the columns of the user, the item, the value and the time, from settings, names, positions and contents.
#pragma once

#include <array>
#include <deque>
#include <limits>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "table/layout/column_names.hpp"
#include "table/reader.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {

inline constexpr unsigned kNoColumn = std::numeric_limits<unsigned>::max();

/// The zero-based index of the column chosen for each role.
struct ColumnAssignment {
  unsigned user = 0;
  unsigned item = 1;
  unsigned value = kNoColumn;
  unsigned time = kNoColumn;

  bool has_events = false;  ///< Whether the column `value` holds event types.
  /// Whether the cells may have decided between rival item or time columns, so that another file with the same header
  /// might get different columns.
  bool is_by_contents = false;
  bool is_by_position = false;  ///< See `ReadAs`.

  [[nodiscard]] bool uses_column(unsigned column) const noexcept {
    return column == user || column == item || column == value || column == time;
  }
};

/// A role with its name, its setting and its chosen column.
struct RoleSetting {
  ColumnRole role;
  const char* name;
  std::string ColumnNames::*setting;
  unsigned ColumnAssignment::*place;
};
inline constexpr std::array<RoleSetting, 4> kRoles = {
    {{ColumnRole::kUser, "user", &ColumnNames::user, &ColumnAssignment::user},
     {ColumnRole::kItem, "item", &ColumnNames::item, &ColumnAssignment::item},
     {ColumnRole::kValue, "value", &ColumnNames::value, &ColumnAssignment::value},
     {ColumnRole::kTime, "time", &ColumnNames::time, &ColumnAssignment::time}}};

/// The first lines of a table, from which the columns are chosen.
struct TableSample {
  unsigned columns = 0;              ///< The number of columns, not counting empty ones at the end of a text table.
  std::vector<std::string> names;    ///< The names of all columns, or empty if there is no header.
  const std::vector<Fields>& lines;  ///< The data lines, without the header. There is at least one.
  std::string where;                 ///< The location for errors, such as "FILE:LINE" of the first line.
  bool may_be_adjacency = false;     ///< Whether the lines could also be adjacency lists (`user item item ...`).
  /// Whether the table is a data frame or a Parquet table opened from Python. Messages then suggest Python arguments
  /// instead of command-line options.
  bool is_in_memory = false;
  std::vector<unsigned> lists{};  ///< The columns that hold lists. `lines` has only their first elements.
  /// The columns that come from partition folder names or a pandas index. They have lower priority than the table's own
  /// columns, and normally get no role by position.
  std::span<const std::string> partitions{};
  /// The weights of event types. If there are any, a column of event types replaces the value column.
  EventWeights events{};
  /// Whether the caller passed the values or event types as a separate argument. They form the last column of the
  /// sample.
  bool has_given_values = false;
  std::vector<unsigned> strings{};  ///< The columns of a data frame whose type is text.
};

/// Chooses the columns. Throws Error{kBadInput} if a setting names a missing column, or if the columns cannot be
/// identified. The message lists the available columns.
[[nodiscard]] ColumnAssignment find_columns(const TableSample& table, const ColumnNames& settings);

struct ColumnsWithLists {
  ColumnAssignment places;
  /// The columns among `places` that hold lists. It is empty unless the users or the items are lists.
  std::vector<unsigned> lists;
  std::deque<std::string> texts{};  ///< The storage of the elements that stand for lists.
  char item_separator = '\0';       ///< See `ReadAs`.
};

/// Works like `find_columns`, but judges a list column by the first element of each list. `lines` must be the lines of
/// `table`. If the result has list columns, their fields in `lines` are replaced by their first elements, which live as
/// long as the result. For `item_separator`, see `ReadOptions`.
[[nodiscard]] ColumnsWithLists find_columns_with_lists(const TableSample& table, const ColumnNames& settings,
                                                       std::string_view item_separator, std::vector<Fields>& lines);

/// The setting that means "no column for this role". For the value or time in a file, it may instead select a column
/// with this name.
inline constexpr std::string_view kNoValueColumn = "none";

/// Returns whether `settings` select any column. "none" (`kNoValueColumn`) does not count for the value, time or event.
[[nodiscard]] bool selects_columns(const ColumnNames& settings);

/// Returns whether `line` is the header according to `settings`. The line must contain every name that `settings` gives
/// for the user, item, value or time column, and at least one name from `settings`. If the value or time is "none", the
/// usual user and item names also count as such a name.
[[nodiscard]] bool contains_configured_names(const Fields& line, const ColumnNames& settings);

/// Returns the name of a column, or its one-based number if it has no name.
[[nodiscard]] std::string column_name(const std::vector<std::string>& names, unsigned column);

}  // namespace concerto::data
