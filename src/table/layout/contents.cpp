// Inspects the sampled cells of a column (see contents.hpp).
#include "table/layout/contents.hpp"

#include <algorithm>
#include <unordered_map>
#include <unordered_set>
#include <utility>

#include "table/text/ids.hpp"
#include "table/text/missing.hpp"
#include "table/text/times.hpp"
#include "table/text/values.hpp"

namespace concerto::data {

bool most_cells_match(const TableSample& table, unsigned column, bool (*holds)(std::string_view), bool if_empty) {
  std::size_t filled = 0;
  std::size_t held = 0;
  for (const Fields& fields : table.lines) {
    if (column >= fields.size() || fields[column].empty()) continue;
    ++filled;
    held += holds(fields[column]) ? 1 : 0;
  }
  return filled == 0 ? if_empty : 2 * held >= filled;
}

bool may_hold_ids(const TableSample& table, unsigned column) {
  return most_cells_match(table, column, [](std::string_view cell) {
    const std::size_t point = cell.find('.');
    const bool is_whole =
        point == std::string_view::npos || cell.find_first_not_of('0', point + 1) == std::string_view::npos;
    return !parse_date(cell) && (is_whole || !is_number(cell) || has_exponent(cell));
  });
}

bool holds_times(const TableSample& table, unsigned column) {
  const auto is_time = [](std::string_view cell) { return static_cast<bool>(read_date_both_ways(cell)); };
  return most_cells_match(table, column, is_time, false);
}

bool is_in_time_order(const TableSample& table, unsigned column) {
  std::vector<std::int64_t> times;
  for (const Fields& line : table.lines) {
    if (const auto time = read_time(cell_at(line, column))) times.push_back(*time);
  }
  return !times.empty() && (std::ranges::is_sorted(times) || std::ranges::is_sorted(times, std::greater()));
}

bool is_row_counter(const TableSample& table, unsigned column) {
  constexpr std::size_t kEnough = 3;
  std::optional<std::uint64_t> next = digits_value(cell_at(table.lines.front(), column));
  return next && table.lines.size() >= kEnough && std::ranges::all_of(table.lines, [&](const Fields& line) {
           return digits_value(cell_at(line, column)) == (*next)++;
         });
}

bool is_order_line_counter(const TableSample& table, unsigned column) {
  const std::uint64_t step = digits_value(cell_at(table.lines.front(), column)).value_or(0);
  std::uint64_t last = 0;
  const auto follows = [&](const Fields& line) {
    const std::uint64_t before = std::exchange(last, digits_value(cell_at(line, column)).value_or(0));
    return last == step || last == before + step;
  };
  return step > 0 && std::ranges::all_of(table.lines, follows) && count_cells(table, column).distinct > 1;
}

CellCounts count_cells(const TableSample& table, unsigned column) {
  std::unordered_set<std::string_view> distinct;
  std::size_t filled = 0;
  for (const Fields& line : table.lines) {
    if (cell_kind(cell_at(line, column)) != CellKind::kData) continue;
    distinct.insert(line[column]);
    ++filled;
  }
  return {filled, distinct.size()};
}

bool is_grouped_by(const TableSample& table, unsigned column) {
  std::size_t runs = 0;
  std::string_view last;
  for (const Fields& line : table.lines)
    runs += std::exchange(last, cell_at(line, column)) != cell_at(line, column) ? 1 : 0;
  return runs > 2 && runs == count_cells(table, column).distinct;
}

bool is_determined_by(const TableSample& table, unsigned column, unsigned key) {
  std::unordered_map<std::string_view, std::string_view> first;
  return std::ranges::all_of(table.lines, [&](const Fields& line) {
    return cell_kind(cell_at(line, key)) != CellKind::kData ||
           first.emplace(line[key], cell_at(line, column)).first->second == cell_at(line, column);
  });
}

}  // namespace concerto::data
