// Reads the missing rows in whole chunks (see entry_selection.hpp).
#include "cluster/async/trainer/entry_selection.hpp"

#include <algorithm>
#include <cstdint>
#include <vector>

#include "data/partition.hpp"

namespace concerto {
namespace {

/// Chunks are read in about this many portions of equal size, not all at once, because hot (popular) rows occur in
/// nearly all chunks.
constexpr EntryIndex kPortionsOfData = 16;

/// Copies those of `rows` that are nonempty in both matrices. Returns false if `from` lacks a row that `to` needs.
bool copy_common_rows(const CompressedRows& from, RowRange rows, CompressedMatrix& to) {
  bool has_all = true;
  for (RowIndex r = rows.begin; r < rows.end; ++r) {
    if (to.offsets[r] == to.offsets[r + 1]) continue;
    if (r >= from.rows || from.count(r) == 0) {
      has_all = false;
      continue;
    }
    std::ranges::copy(from.row_columns(r), &to.columns[to.offsets[r]]);
    if (!to.values.empty()) std::ranges::copy(from.row_values(r), &to.values[to.offsets[r]]);
  }
  return has_all;
}

bool are_whole_chunks(std::span<const RowRange> ranges, RowIndex rows) {
  const auto is_border = [&](RowIndex row) { return row == rows || row % chunk_rows(rows) == 0; };
  return std::ranges::all_of(ranges, [&](RowRange range) { return is_border(range.begin) && is_border(range.end); });
}

}  // namespace

CompressedMatrix select_rows(const Dataset& data, Side side, std::span<const RowRange> rows,
                             const CompressedRows& held) {
  const RowLengths lengths = data.lengths(side);
  if (held.entries() == 0 && are_whole_chunks(rows, lengths.rows)) return data.rows(side, rows);
  const RowIndex columns = data.lengths(other_side(side)).rows;
  CompressedMatrix selected{lengths.rows, columns, kept_offsets(lengths, rows), {}, {}};
  selected.columns.resize(selected.offsets.back());
  if (data.has_values()) selected.values.resize(selected.offsets.back());
  std::vector<RowRange> portion;
  EntryIndex entries = 0;
  for (RowIndex c = 0; c < chunk_count(lengths.rows); ++c) {
    const RowRange chunk = chunk_range(lengths.rows, c);
    if (!copy_common_rows(held, chunk, selected)) {
      portion.push_back(chunk);
      entries += lengths.offsets[chunk.end] - lengths.offsets[chunk.begin];
    }
    if (portion.empty() || (chunk.end < lengths.rows && entries * kPortionsOfData < lengths.entries())) continue;
    const CompressedMatrix read = data.rows(side, portion);
    for (const RowRange each : portion) copy_common_rows(read.view(), each, selected);
    portion.clear();
    entries = 0;
  }
  return selected;
}

CompressedMatrix select_columns(const CompressedRows& matrix, std::span<const RowRange> columns) {
  std::vector<std::uint8_t> is_selected(columns.back().end);
  for (const RowRange range : columns) std::fill_n(is_selected.begin() + range.begin, range.size(), 1);
  CompressedMatrix selected{matrix.rows, matrix.column_count, {0}, {}, {}};
  selected.offsets.reserve(std::size_t{matrix.rows} + 1);
  for (RowIndex r = 0; r < matrix.rows; ++r) {
    const auto row = matrix.row_columns(r);
    auto k = static_cast<std::size_t>(std::ranges::lower_bound(row, columns.front().begin) - row.begin());
    for (; k < row.size() && row[k] < is_selected.size(); ++k) {
      if (is_selected[row[k]] == 0) continue;
      selected.columns.push_back(row[k]);
      if (!matrix.values.empty()) selected.values.push_back(matrix.values[matrix.offsets[r] + k]);
    }
    selected.offsets.push_back(selected.columns.size());
  }
  selected.columns.shrink_to_fit();
  selected.values.shrink_to_fit();
  return selected;
}

}  // namespace concerto
