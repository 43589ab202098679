// Lists count only if they hold the users or the items. Any other table is read as if its lists were text.
#include "data/columns/list_columns.hpp"

#include <algorithm>
#include <exception>
#include <set>
#include <utility>

#include "concerto/base/error.hpp"

#include "data/text/header.hpp"
#include "data/text/lists.hpp"

namespace concerto::data {
namespace {

std::vector<Fields> with_first_elements(std::vector<Fields> lines, const std::vector<unsigned>& lists,
                                        std::deque<std::string>& texts) {
  ListSplitter list;
  for (Fields& fields : lines) {
    for (const unsigned column : lists) {
      if (column >= fields.size() || list.split_in_list_column(fields[column]) == ListKind::kNone) continue;
      fields[column] = texts.emplace_back(list.elements().empty() ? std::string_view() : list.elements().front());
    }
  }
  return lines;
}

/// The fields of the sample still have the doubled quotes of CSV, as in [""a"", ""b""].
std::vector<Fields> with_single_quotes(std::vector<Fields> lines, std::deque<std::string>& texts) {
  for (Fields& fields : lines) {
    for (std::string_view& field : fields) {
      const std::size_t first = field.find('"');
      const bool is_bracketed = field.ends_with(']') || field.ends_with('}') || field.ends_with(')');
      if (!is_bracketed || first == std::string_view::npos || first == 0) continue;
      const bool is_doubled = field[first + 1] == '"' && field[first + 2] != ',' && first + 3 < field.size();
      if (!is_doubled && field[first - 1] != '\\') continue;
      std::string& text = texts.emplace_back();
      for (std::size_t at = 0; at < field.size(); ++at) {
        if (field[at] == (is_doubled ? '"' : '\\') && at + 1 < field.size() && field[at + 1] == '"') ++at;
        text += field[at];
      }
      field = text;
    }
  }
  return lines;
}

/// A data frame has a type for lists, so its strings such as "[2020]" or "[0, 50]" are ids unless their lengths vary.
bool has_bracketed_ids(const TableSample& table, unsigned column) {
  if (std::ranges::count(table.strings, column) == 0) return false;
  ListSplitter list;
  std::set<std::size_t> lengths;
  for (const Fields& fields : table.lines) {
    if (list.split(fields[column]) != ListKind::kNone) lengths.insert(list.elements().size());
  }
  return lengths.size() == 1;
}

}  // namespace

ListedColumns find_listed_columns(const TableSample& table, const ColumnNames& settings, std::vector<Fields>& lines,
                                  std::deque<std::string>& texts) {
  std::vector<Fields> elements = with_single_quotes(lines, texts);
  std::vector<unsigned> lists;
  for (unsigned column = 0; column < table.columns; ++column) {
    if (has_bracketed_ids(table, column)) continue;
    const std::string_view name = column < table.names.size() ? table.names[column] : std::string_view();
    if (is_list_column(elements, column) || is_joined_column(elements, column, name)) lists.push_back(column);
  }
  if (lists.empty()) return {find_columns(table, settings), {}};
  elements = with_first_elements(std::move(elements), lists, texts);
  const auto has_listed_ids = [&lists](const ColumnPlaces& places) {
    return std::ranges::any_of(lists, [&](unsigned column) { return column == places.user || column == places.item; });
  };
  const auto with_lists = [&](const ColumnPlaces& places) {
    std::erase_if(lists, [&](unsigned column) { return !places.has(column); });
    lines = std::move(elements);
    return ListedColumns{places, std::move(lists)};
  };
  std::exception_ptr failure;
  try {
    const ColumnPlaces places = find_columns(table, settings);
    const bool is_rated = places.value < table.names.size() &&
                          is_known_name(table.names[places.value], ColumnRole::kValue) &&
                          std::ranges::find(lists, places.value) == lists.end();
    if (is_rated && !has_listed_ids(places)) return {places, {}};
  } catch (const Error&) {
    failure = std::current_exception();
  }
  try {
    const TableSample by_elements{table.columns, table.names,           elements, table.where,
                                  false,         table.is_in_memory,    lists,    table.partitions,
                                  table.events,  table.has_given_values};
    const ColumnPlaces places = find_columns(by_elements, settings);
    if (has_listed_ids(places)) return with_lists(places);
  } catch (const Error&) {
    failure = std::current_exception();
  }
  const ColumnPlaces places = find_columns(table, settings);
  if (!has_listed_ids(places)) return {places, {}};
  if (failure) std::rethrow_exception(failure);
  return with_lists(places);
}

}  // namespace concerto::data
