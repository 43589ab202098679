// The other orientation of a matrix, by a counting sort whose workers own pieces of the entries, or ranges of columns
// where these are too many for each worker to count all.
#include <algorithm>

#include "base/system/pages.hpp"
#include "data/build/grouping.hpp"
#include "data/dataset.hpp"

namespace concerto {
namespace {

/// Cuts columns into ranges of about equal numbers of entries; the count of ranges changes speed only, not the result.
[[nodiscard]] std::vector<RowIndex> cut_columns(std::span<const EntryIndex> offsets, std::size_t ranges) {
  const auto columns = static_cast<RowIndex>(offsets.size() - 1);
  std::vector<RowIndex> bounds{0};
  for (std::size_t k = 1; k < ranges; ++k) {
    const EntryIndex wanted = offsets[columns] / ranges * k;
    const auto place = std::ranges::lower_bound(offsets, wanted) - offsets.begin();
    bounds.push_back(std::max(bounds.back(), std::min(columns, static_cast<RowIndex>(place))));
  }
  bounds.push_back(columns);
  return bounds;
}

/// A worker visits, in every row, the entries of its own range of columns, found by search as columns ascend. Rows are
/// visited in order, so that columns of the result ascend too.
void transpose_by_columns(const CompressedRows& matrix, CompressedMatrix& result, ThreadPool& pool) {
  const std::size_t ranges = std::size_t{2} * pool.size();
  const std::vector<RowIndex> bounds = cut_columns(result.offsets, ranges);
  pool.parallel_for(ranges, 1, [&](std::size_t range, std::size_t, unsigned) {
    const RowIndex first = bounds[range];
    const RowIndex last = bounds[range + 1];
    if (first == last) return;
    std::vector<EntryIndex> cursor(result.offsets.begin() + first, result.offsets.begin() + last);
    for (RowIndex row = 0; row < matrix.rows; ++row) {
      const auto end = matrix.columns.begin() + static_cast<std::ptrdiff_t>(matrix.offsets[row + 1]);
      auto at = matrix.columns.begin() + static_cast<std::ptrdiff_t>(matrix.offsets[row]);
      if (first != 0) at = std::lower_bound(at, end, first);
      for (; at != end && *at < last; ++at) {
        const EntryIndex place = cursor[*at - first]++;
        result.columns[place] = row;
        if (!matrix.values.empty()) {
          result.values[place] = matrix.values[static_cast<std::size_t>(at - matrix.columns.begin())];
        }
      }
    }
  });
}

/// Values and rows go one after the other, so that half as many places are written to at a time.
void transpose_by_pieces(const CompressedRows& matrix, std::vector<std::vector<EntryIndex>>& counts,
                         CompressedMatrix& result, ThreadPool& pool) {
  counts_to_cursors(counts, result.offsets);
  pool.parallel_for(counts.size(), 1, [&](std::size_t part, std::size_t, unsigned) {
    const data::Share piece{part, counts.size()};
    if (!matrix.values.empty()) {
      std::vector<EntryIndex> cursors = counts[part];
      deal_out(matrix.columns, piece, cursors, result.values.data(),
               [values = matrix.values](std::size_t i) { return values[i]; });
    }
    const auto row_of_entry = [offsets = matrix.offsets, row = RowIndex{0}](std::size_t i) mutable {
      while (offsets[std::size_t{row} + 1] <= i) ++row;
      return row;
    };
    deal_out(matrix.columns, piece, counts[part], result.columns.data(), row_of_entry);
  });
}

}  // namespace

CompressedMatrix transpose(const CompressedRows& matrix, ThreadPool& pool) {
  return transpose(matrix, {}, pool);
}

CompressedMatrix transpose(const CompressedRows& matrix, SpareArrays spare, ThreadPool& pool) {
  CompressedMatrix result;
  result.rows = matrix.column_count;
  result.column_count = matrix.rows;
  const std::size_t parts = counting_parts(matrix.columns.size(), result.rows, pool);
  std::vector<std::vector<EntryIndex>> counts = count_keys(matrix.columns, result.rows, parts, pool);
  result.offsets = offsets_of(counts, result.rows);
  const auto array_of = [&pool]<class T>(std::size_t count, std::vector<T> old) {
    return old.size() == count ? std::move(old) : large_array<T>(count, pool);
  };
  result.columns = array_of(matrix.columns.size(), std::move(spare.columns));
  result.values = array_of(matrix.values.size(), std::move(spare.values));
  if (parts == pool.size()) {
    transpose_by_pieces(matrix, counts, result, pool);
  } else {
    counts.clear();
    transpose_by_columns(matrix, result, pool);
  }
  return result;
}

}  // namespace concerto
