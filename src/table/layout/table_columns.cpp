// Implements `find_table_columns`, the installed interface to the choice of columns.
#include "concerto/base/error.hpp"

#include "table/layout/columns.hpp"
#include "table/reader.hpp"

namespace concerto {

TableColumns find_table_columns(const std::vector<std::string>& names,
                                const std::vector<std::vector<std::string>>& rows, const ColumnNames& columns,
                                const std::string& where) {
  std::vector<data::Fields> lines;
  lines.reserve(rows.size());
  for (const std::vector<std::string>& row : rows) lines.emplace_back(row.begin(), row.end());
  if (lines.empty()) throw Error(ErrorCode::kBadInput, "the data contains no interactions", where);
  const data::TableSample table{static_cast<unsigned>(names.size()), names, lines, where, false, true};
  const data::ColumnAssignment places = data::find_columns(table, columns);
  const auto if_there = [](unsigned column) {
    return column == data::kNoColumn ? std::nullopt : std::optional<std::uint32_t>(column);
  };
  return {places.user,           places.item,       if_there(places.value),  if_there(places.time),
          places.is_by_position, places.has_events, places.joined_warnings()};
}

}  // namespace concerto
