// Distinguishes a header line from a data line.
#include "table/layout/header.hpp"

#include <algorithm>

#include "table/text/missing.hpp"
#include "table/text/times.hpp"
#include "table/text/values.hpp"

namespace concerto::data {

bool has_user_and_item_names(const Fields& fields) {
  const auto names = [&](ColumnRole role) {
    return std::any_of(fields.begin(), fields.end(),
                       [&](std::string_view field) { return name_score(field, role) >= kClearNameScore; });
  };
  return !std::any_of(fields.begin(), fields.end(), is_number) && names(ColumnRole::kUser) && names(ColumnRole::kItem);
}

// Returns whether a field of the first line is a standard name of a user or item column and does not recur in its
// column.
bool has_id_column_name(const std::vector<Fields>& lines) {
  const Fields& top = lines.front();
  for (std::size_t column = 0; column < top.size() && lines.size() > 1; ++column) {
    const auto is_again = [&](const Fields& fields) { return column < fields.size() && fields[column] == top[column]; };
    if ((is_known_name(top[column], ColumnRole::kUser) || is_known_name(top[column], ColumnRole::kItem)) &&
        std::none_of(lines.begin() + 1, lines.end(), is_again)) {
      return true;
    }
  }
  return false;
}

// The first line is a header if it names an id column, if it is above a column of numbers or dates, or if all its
// fields have type suffixes. There are three exceptions:
// - A line with only one field is data.
// - A line that contains a number is data, unless another field names an id column (pandas calls a column of counts
//   "0").
// - A line with a missing value above a filled column is data. This does not apply to the first field (above row
//   names), or if the line clearly names id columns.
bool is_header(const std::vector<Fields>& lines) {
  const Fields& top = lines.front();
  if (top.size() < 2) return false;
  const bool names_id = has_id_column_name(lines);
  if (!names_id && std::any_of(top.begin(), top.end(), is_number)) return false;
  bool is_over_numbers = false;
  for (std::size_t column = 0; column < top.size(); ++column) {
    std::size_t numbers = 0;
    std::size_t filled = 0;
    const bool may_name_dates = name_score(top[column], ColumnRole::kTime) != 0 && !read_time(top[column]);
    for (std::size_t line = 1; line < lines.size(); ++line) {
      if (column >= lines[line].size()) continue;
      numbers += is_number(lines[line][column]) || (may_name_dates && read_time(lines[line][column])) ? 1 : 0;
      filled += lines[line][column].empty() ? 0 : 1;
    }
    const bool is_missing = cell_kind(top[column]) != CellKind::kData && !is_total(top[column]);
    if (column > 0 && is_missing && filled > 0 && !has_user_and_item_names(top) &&
        !(names_id && is_over_numbers && std::ranges::none_of(top, is_number)))
      return false;
    is_over_numbers = is_over_numbers || 2 * numbers > lines.size() - 1;
  }
  return is_over_numbers || names_id || has_user_and_item_names(top) ||
         std::all_of(top.begin(), top.end(), has_type_suffix);
}

}  // namespace concerto::data
