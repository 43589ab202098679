// Chooses the columns of the user, the item, the value and the time, from settings, names, positions and contents.
#pragma once

#include <limits>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/data/reader.hpp"

#include "data/text/text_fields.hpp"

namespace concerto::data {

inline constexpr unsigned kNoColumn = std::numeric_limits<unsigned>::max();

/// Columns counted from 0.
struct ColumnPlaces {
  unsigned user = 0;
  unsigned item = 1;
  unsigned value = kNoColumn;
  unsigned time = kNoColumn;
  bool is_by_place = false;           ///< no name or setting tells the user from the item
  bool has_events = false;            ///< Whether the column `value` holds event types.
  bool is_by_contents = false;        ///< See ReadAs.
  std::vector<std::string> doubts{};  ///< Warnings about guesses, and about columns that are not used.

  [[nodiscard]] std::string advice() const;
  [[nodiscard]] bool has(unsigned column) const noexcept {
    return column == user || column == item || column == value || column == time;
  }
};

/// The first lines of a file, its header apart.
struct TableSample {
  unsigned columns = 0;              ///< fields of most lines
  std::vector<std::string> names;    ///< of all columns; empty: there is no header
  const std::vector<Fields>& lines;  ///< at least one
  std::string where;                 ///< "FILE:LINE" of the first one
  bool may_be_lists = false;         ///< adjacency lines, which nothing tells from a table
  bool is_in_memory = false;         ///< no file, whose columns the command line and the configuration name
  std::vector<unsigned> lists{};     ///< the columns that hold lists, of which `lines` has the first elements
  /// The columns that come from the names of folders. They yield to the table's own, and have no role by position.
  std::span<const std::string> partitions{};
  EventWeights events{};            ///< If there are any, a column of event types takes the place of the values.
  bool has_given_values = false;    ///< The last column was passed separately, as the values or the event types.
  std::vector<unsigned> strings{};  ///< The columns of a data frame whose type is text.
};

/// Error{kBadInput} where a setting names a column that is not there, and where the columns cannot be told apart; that
/// one lists them.
[[nodiscard]] ColumnPlaces find_columns(const TableSample& table, const ColumnNames& settings);

/// The setting that says that a role has no column, unless a column has this name.
inline constexpr std::string_view kNoValueColumn = "none";

/// True if `settings` choose any column. `kNoValueColumn` does not choose one.
[[nodiscard]] bool selects_columns(const ColumnNames& settings);

/// Does a line hold every name by which `settings` call a column, and at least one? Then it is the header.
[[nodiscard]] bool is_named_by(const Fields& line, const ColumnNames& settings);

/// The name of a column, or its number from 1 where it has none.
[[nodiscard]] std::string column_name(const std::vector<std::string>& names, unsigned column);

}  // namespace concerto::data
