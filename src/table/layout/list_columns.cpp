// Detects list columns. Lists are split only if the user or item column holds lists. In any other table, they are read
// as plain text.
#include "table/layout/list_columns.hpp"

#include <algorithm>
#include <exception>
#include <map>
#include <set>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "table/layout/header.hpp"
#include "table/text/lists.hpp"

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

/// Unescapes the quotes in list fields. The sampled fields still have the doubled quotes of CSV, as in [""a"", ""b""],
/// or backslash escapes.
std::vector<Fields> unescape_list_quotes(std::vector<Fields> lines, std::deque<std::string>& texts) {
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

/// Returns whether a string column of a data frame holds ids that only look like lists, such as "[2020]" or "[0, 50]".
/// A data frame has a real list type, so such strings count as ids unless their number of elements varies.
bool has_bracketed_ids(const TableSample& table, unsigned column) {
  if (std::ranges::count(table.strings, column) == 0) return false;
  ListSplitter list;
  std::set<std::size_t> lengths;
  for (const Fields& fields : table.lines) {
    if (list.split(fields[column]) != ListKind::kNone) lengths.insert(list.elements().size());
  }
  return lengths.size() == 1;
}

/// Returns the separator if the cells seem to join several items, as in "tea|milk", and otherwise 0. The number of
/// parts varies in such cells, unlike in a composite id. The cells are not split, because a name may also contain the
/// separator.
char detect_item_separator(const TableSample& table, unsigned column) {
  constexpr std::size_t kEnoughCells = 20;
  std::set<std::string_view> cells;
  for (const Fields& line : table.lines) cells.insert(cell_at(line, column));
  for (const char mark : std::string_view(cells.size() < kEnoughCells ? "" : "|;,")) {
    std::set<std::string_view> parts;
    std::map<std::size_t, std::size_t> by_length;
    for (const std::string_view cell : cells) {
      ++by_length[std::ranges::count(cell, mark) + 1];
      for (std::size_t begin = 0, end = 0; end != std::string_view::npos; begin = end + 1) {
        end = cell.find(mark, begin);
        parts.insert(cell.substr(begin, end - begin));
      }
    }
    const bool is_plural = column_name(table.names, column).ends_with('s') && 2 * by_length[1] < cells.size();
    if (by_length.size() > 2 && (is_plural || 2 * parts.size() < cells.size())) return mark;
  }
  return '\0';
}

ColumnsWithLists choose_with_lists(const TableSample& table, const ColumnNames& settings, std::vector<Fields>& lines,
                                   std::deque<std::string>& texts) {
  std::vector<Fields> elements = unescape_list_quotes(lines, texts);
  std::vector<unsigned> lists;
  for (unsigned column = 0; column < table.columns; ++column) {
    if (has_bracketed_ids(table, column)) continue;
    const std::string_view name = column < table.names.size() ? table.names[column] : std::string_view();
    if (is_list_column(elements, column) || is_unbracketed_list_column(elements, column, name)) lists.push_back(column);
  }
  if (lists.empty()) return {find_columns(table, settings), {}};
  elements = with_first_elements(std::move(elements), lists, texts);
  const auto has_listed_ids = [&lists](const ColumnAssignment& places) {
    return std::ranges::any_of(lists, [&](unsigned column) { return column == places.user || column == places.item; });
  };
  const auto with_lists = [&](const ColumnAssignment& places) {
    std::erase_if(lists, [&](unsigned column) { return !places.uses_column(column); });
    lines = std::move(elements);
    return ColumnsWithLists{places, std::move(lists)};
  };
  std::exception_ptr failure;
  try {
    const ColumnAssignment places = find_columns(table, settings);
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
    const ColumnAssignment places = find_columns(by_elements, settings);
    if (has_listed_ids(places)) return with_lists(places);
  } catch (const Error&) {
    failure = std::current_exception();
  }
  const ColumnAssignment places = find_columns(table, settings);
  if (!has_listed_ids(places)) return {places, {}};
  if (failure) std::rethrow_exception(failure);
  return with_lists(places);
}

}  // namespace

ColumnsWithLists find_columns_with_lists(const TableSample& table, const ColumnNames& settings,
                                         std::vector<Fields>& lines, std::deque<std::string>& texts) {
  ColumnsWithLists found = choose_with_lists(table, settings, lines, texts);
  if (const char mark = found.lists.empty() ? detect_item_separator(table, found.places.item) : '\0') {
    found.places.warnings.push_back(fmt::format(
        R"(column {} seems to join several items with "{}", but each cell counts as one item; give each item )"
        R"(its own line, or write lists such as ["a", "b"])",
        quote(column_name(table.names, found.places.item)), mark));
  }
  const bool has_long_strings = std::ranges::any_of(table.lines, [&](const Fields& line) {
    const std::string_view cell = cell_at(line, found.places.item);
    return cell.starts_with('[') && std::ranges::count(cell, ',') > 1;
  });
  if (has_long_strings && has_bracketed_ids(table, found.places.item)) {
    found.places.warnings.push_back(fmt::format(
        "column {} has strings that look like lists, but each counts as one item; to split them, convert them to lists",
        quote(column_name(table.names, found.places.item))));
  }
  return found;
}

}  // namespace concerto::data
