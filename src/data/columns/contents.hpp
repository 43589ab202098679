// What the first lines of a table show about its columns.
#pragma once

#include <cstddef>
#include <string_view>

#include "data/columns/columns.hpp"

namespace concerto::data {

/// Whether `holds` is true for at least half of the cells that are not empty. A few bad lines do not change what a
/// column is. They are reported when they are read.
[[nodiscard]] bool mostly(const TableSample& table, unsigned column, bool (*holds)(std::string_view),
                          bool if_empty = true);

/// Dates and fractions are not ids.
[[nodiscard]] bool may_hold_ids(const TableSample& table, unsigned column);
/// Whether a column has dates, or numbers that look like Unix times or like 20240131.
[[nodiscard]] bool holds_times(const TableSample& table, unsigned column);
/// Whether a column has readable times that never descend or never ascend.
[[nodiscard]] bool is_in_time_order(const TableSample& table, unsigned column);
/// Whether a column has integers that ascend in steps of one.
[[nodiscard]] bool counts_lines(const TableSample& table, unsigned column);

/// Whether it counts like 1, 2, 3, 1, 1, 2 or like 10, 20, 10.
[[nodiscard]] bool counts_within_orders(const TableSample& table, unsigned column);

struct CellCounts {
  std::size_t filled = 0;
  std::size_t distinct = 0;

  [[nodiscard]] std::size_t repeats() const noexcept { return filled - distinct; }
};
[[nodiscard]] CellCounts count_cells(const TableSample& table, unsigned column);

/// Whether lines that agree in the column `key` also agree in `column`, as a customer's lines do in the date of birth.
[[nodiscard]] bool is_determined_by(const TableSample& table, unsigned column, unsigned key);
/// Whether the column has several values, and the lines of each value follow one another.
[[nodiscard]] bool has_one_run_each(const TableSample& table, unsigned column);

}  // namespace concerto::data
