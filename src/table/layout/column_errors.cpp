// Lists a table's columns and suggests a column setting for error messages (see column_errors.hpp).
#include "table/layout/column_errors.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "table/layout/column_names.hpp"
#include "table/layout/contents.hpp"

namespace concerto::data {
namespace {

constexpr unsigned kMaxListedColumns = 40;

/// Describes each column in the form `1 "userId" (such as "17")`.
std::string describe_sample_columns(const TableSample& table) {
  std::string text;
  for (unsigned column = 0; column < table.columns && column < kMaxListedColumns; ++column) {
    std::string_view example;
    for (const Fields& fields : table.lines) {
      if (example.empty() && column < fields.size()) example = fields[column];
    }
    text += fmt::format("{}{}", text.empty() ? "" : ", ", column + 1);
    if (!table.names.empty()) text += " " + quote(table.names[column]);
    text += fmt::format(" (such as {})", quote(example));
  }
  if (table.columns > kMaxListedColumns) text += fmt::format(" and {} more", table.columns - kMaxListedColumns);
  return text;
}

/// Guesses the id column for `role`, preferring many distinct values that also repeat. Ties go to the first column.
unsigned guess_id_column(const TableSample& table, ColumnRole role, const ColumnAssignment& taken) {
  std::vector<int> scores(table.columns, -1);
  for (unsigned column = 0; column < table.columns; ++column) {
    if (taken.uses_column(column)) continue;
    const std::string name = column_name(table.names, column);
    const CellCounts counts = count_cells(table, column);
    const ColumnRole other = role == ColumnRole::kUser ? ColumnRole::kItem : ColumnRole::kUser;
    const int repetition = 10 * counts.repeats() > counts.filled ? 5 : (counts.repeats() > 0 ? 3 : 1);
    const int evidence = repetition + (counts.distinct > 10 ? 2 : 0) + (name_key(name).ends_with("id") ? 1 : 0);
    scores[column] =
        may_hold_ids(table, column) && name_score(name, other) == 0 ? name_score(name, role) + evidence : 0;
  }
  return static_cast<unsigned>(std::ranges::max_element(scores) - scores.begin());
}

}  // namespace

std::string format_columns_setting(const TableSample& table, const ColumnAssignment& places) {
  std::vector<std::string> parts;
  for (const auto& [role, column] : {std::pair("user", places.user),
                                     {"item", places.item},
                                     {places.has_events ? "event" : "value", places.value},
                                     {"time", places.time}}) {
    if (column == kNoColumn) continue;
    std::string name = column_name(table.names, column);
    const auto is_safe = [](unsigned char letter) {
      return std::isalnum(letter) != 0 || letter == '_' || letter == ' ' || letter == '.';
    };
    if (!std::ranges::all_of(name, is_safe) || name.front() <= '9' || std::ranges::count(table.names, name) > 1)
      name = std::to_string(column + 1);
    if (!table.is_in_memory) {
      parts.push_back(fmt::format("{}={}", role, name));
    } else if (name != column_name(table.names, column) && std::ranges::count(table.names, name) > 0) {
      // Refer to the column by position, because its number is also the name of another column.
      parts.push_back(fmt::format(R"("{}": frame.columns[{}])", role, column));
    } else {
      parts.push_back(fmt::format(R"("{}": "{}")", role, name));
    }
  }
  if (table.is_in_memory) return fmt::format("columns={{{}}}", fmt::join(parts, ", "));
  const std::string list = fmt::format("{}", fmt::join(parts, ","));
  return "--columns " + (list.find(' ') == std::string::npos ? list : "'" + list + "'");
}

void throw_column_error(const TableSample& table, const std::string& problem, ColumnAssignment places) {
  if (places.user == kNoColumn) places.user = guess_id_column(table, ColumnRole::kUser, places);
  if (places.item == kNoColumn) places.item = guess_id_column(table, ColumnRole::kItem, places);
  const char* const adjacency =
      "for lines of the form `user item item ...`, use data.format = \"adjacency\" or --input-format adjacency; "
      "otherwise ";
  throw Error(ErrorCode::kBadInput,
              fmt::format("{}; the columns are {}; {}specify them by name or number{}, for example with {}", problem,
                          describe_sample_columns(table), table.may_be_adjacency ? adjacency : "",
                          table.is_in_memory ? "" : " (data.columns)", format_columns_setting(table, places)),
              table.where);
}

}  // namespace concerto::data
