// Predicates that infer what a column contains from the sampled lines of a table.
#pragma once

#include <cstddef>
#include <string_view>

#include "table/layout/columns.hpp"

namespace concerto::data {

/// Returns whether `holds` is true for at least half of the non-empty cells, or `if_empty` if all are empty. This
/// tolerates a few bad lines, which are reported when they are parsed.
[[nodiscard]] bool most_cells_match(const TableSample& table, unsigned column, bool (*holds)(std::string_view),
                                    bool if_empty = true);

/// Returns whether a column could hold ids, which excludes columns of dates or fractional numbers.
[[nodiscard]] bool may_hold_ids(const TableSample& table, unsigned column);
/// Whether a column has dates, or numbers that look like Unix times or like 20240131.
[[nodiscard]] bool holds_times(const TableSample& table, unsigned column);
/// Returns whether a column has readable times that are sorted in ascending or descending order.
[[nodiscard]] bool is_in_time_order(const TableSample& table, unsigned column);
/// Whether a column has integers that ascend in steps of one.
[[nodiscard]] bool is_row_counter(const TableSample& table, unsigned column);

/// Returns whether a column numbers the lines within each order, such as 1, 2, 3, 1, 1, 2 or 10, 20, 10.
[[nodiscard]] bool is_order_line_counter(const TableSample& table, unsigned column);

struct CellCounts {
  std::size_t filled = 0;
  std::size_t distinct = 0;

  [[nodiscard]] std::size_t repeats() const noexcept { return filled - distinct; }
};
[[nodiscard]] CellCounts count_cells(const TableSample& table, unsigned column);

/// Returns whether lines with the same value in the column `key` also have the same value in `column`. For example, the
/// customer id determines the date of birth.
[[nodiscard]] bool is_determined_by(const TableSample& table, unsigned column, unsigned key);
/// Returns whether the column has more than two distinct values, and the lines of each value are consecutive.
[[nodiscard]] bool is_grouped_by(const TableSample& table, unsigned column);

}  // namespace concerto::data
