// Reads rows of a matrix that is spread over the members of a team, each of which holds only its own rows.
#pragma once

#include <span>
#include <vector>

#include "concerto/model/factors.hpp"

#include "base/team.hpp"

namespace concerto {

/// A list of rows for each worker.
using RowsByPeer = std::vector<std::vector<RowIndex>>;

/// Sends `lists[k]` to worker k, and returns the list from each worker.
[[nodiscard]] RowsByPeer exchange_lists(const data::Team& team, const RowsByPeer& lists);

/// Returns the rows of `ranges` for which `is_chosen` is true.
[[nodiscard]] std::vector<RowIndex> rows_where(std::span<const RowRange> ranges, const auto& is_chosen) {
  std::vector<RowIndex> rows;
  for (const RowRange range : ranges) {
    for (RowIndex row = range.begin; row < range.end; ++row) {
      if (is_chosen(row)) rows.push_back(row);
    }
  }
  return rows;
}
[[nodiscard]] std::vector<RowIndex> list_rows(std::span<const RowRange> ranges);

/// Appends the factors and the bias of a row to a message. `read_appended_rows` writes them to `rows` of a table.
void append_factors(const FactorTable& table, RowIndex row, data::Message& to);
void read_appended_rows(std::span<const std::byte> from, std::span<const RowIndex> rows, FactorTable& table);

/// Cuts `rows` of a matrix of this shape into ranges whose factors take at most 8 MiB, or one chunk if that is larger.
[[nodiscard]] std::vector<RowRange> batches_within(std::span<const RowRange> rows, const TableShape& shape);
/// Returns a matrix of zeros that is as wide as `table`. If that is partial, so is the result, which holds no rows yet.
[[nodiscard]] FactorTable blank_like(const FactorTable& table, RowIndex rows);
/// Returns `table` with the `rows` that `read` returns. A partial table then holds them.
[[nodiscard]] FactorTable with_read_rows(FactorTable table, std::span<const RowRange> rows, const RowReader& read);
/// Returns `rows` of a partial matrix as a table of their own. Those that it does not hold are zero.
[[nodiscard]] FactorTable copy_held_rows(const FactorTable& table, RowRange rows);

/// Returns how many rows of a matrix a member should fetch at a time: a quarter of an equal share, but at least 16 MiB.
[[nodiscard]] RowIndex rows_of_fetch(const TableShape& shape, std::size_t members);

/// Returns a table that begins with `rows`, which ascend, and has at least one row. `read` returns each of this
/// member's `own` ranges, which ascend too. All members call this together, each with the rows that it wants. The
/// buffers take about three times the larger of these rows and `rows_of_fetch`, even if all ask the same owner.
[[nodiscard]] FactorTable fetch_rows(const data::Team& team, const std::vector<RowRange>& own, const RowReader& read,
                                     const TableShape& shape, std::span<const RowIndex> rows);
/// Fetches from partial tables, of which exactly one holds each row.
[[nodiscard]] FactorTable fetch_rows(const data::Team& team, const FactorTable& own, std::span<const RowIndex> rows);
/// Returns a partial table that holds `rows` of the same matrix as the members' `own` tables.
[[nodiscard]] FactorTable redistribute_rows(const data::Team& team, const FactorTable& own,
                                            std::span<const RowRange> rows);

}  // namespace concerto
