// Renumbers and filters the columns of a sparse matrix.
#pragma once

#include <algorithm>
#include <utility>
#include <vector>

#include "concerto/data/ratings.hpp"

namespace concerto {

/// Returns a copy in which each nonzero has moved to the column `column_of(row, column)`, or is dropped if that is
/// `kNoRow`. Each row of the result is sorted by column.
template <class ColumnOf>
CompressedMatrix select_entries(const CompressedRows& from, RowIndex columns, ColumnOf column_of) {
  CompressedMatrix to{from.rows, columns, {0}, {}, {}};
  to.offsets.reserve(from.rows + std::size_t{1});
  std::vector<std::pair<RowIndex, float>> own;
  for (RowIndex row = 0; row < from.rows; ++row) {
    own.clear();
    for (EntryIndex e = from.offsets[row]; e < from.offsets[row + 1]; ++e) {
      if (const RowIndex column = column_of(row, from.columns[e]); column != kNoRow)
        own.emplace_back(column, from.value(e));
    }
    if (!std::ranges::is_sorted(own)) std::ranges::stable_sort(own, {}, &std::pair<RowIndex, float>::first);
    for (const auto& [column, value] : own) {
      to.columns.push_back(column);
      if (!from.values.empty()) to.values.push_back(value);
    }
    to.offsets.push_back(to.columns.size());
  }
  return to;
}

}  // namespace concerto
