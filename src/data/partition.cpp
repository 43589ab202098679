// Cutting a table into blocks of whole chunks at equal predicted work. Who owns a block is decided elsewhere.
#include "data/partition.hpp"

#include <algorithm>
#include <iterator>
#include <utility>

#include "base/check.hpp"

namespace concerto {
namespace {

/// Predicted work of every chunk; all ones if the model predicts none at all.
[[nodiscard]] std::vector<double> chunk_work(const RowLengths& lengths, const WorkModel& model) {
  std::vector<double> work(chunk_count(lengths.rows));
  double total = 0.0;
  for (RowIndex chunk = 0; chunk < work.size(); ++chunk) {
    const RowRange range = chunk_range(lengths.rows, chunk);
    const EntryIndex entries = lengths.offsets[range.end] - lengths.offsets[range.begin];
    work[chunk] = model.per_entry * static_cast<double>(entries) + model.per_row * range.size();
    total += work[chunk];
  }
  if (total <= 0.0) std::ranges::fill(work, 1.0);
  return work;
}

[[nodiscard]] CompressedMatrix with_entries_of(const CompressedRows& matrix, std::span<const RowRange> rows,
                                               std::vector<EntryIndex> offsets) {
  CompressedMatrix kept{static_cast<RowIndex>(offsets.size() - 1), matrix.column_count, std::move(offsets), {}, {}};
  kept.columns.reserve(kept.offsets.back());
  if (!matrix.values.empty()) kept.values.reserve(kept.offsets.back());
  for (const RowRange range : rows) {
    const auto from = static_cast<std::ptrdiff_t>(matrix.offsets[range.begin]);
    const auto to = static_cast<std::ptrdiff_t>(matrix.offsets[range.end]);
    kept.columns.insert(kept.columns.end(), matrix.columns.begin() + from, matrix.columns.begin() + to);
    if (!matrix.values.empty()) {
      kept.values.insert(kept.values.end(), matrix.values.begin() + from, matrix.values.begin() + to);
    }
  }
  return kept;
}

}  // namespace

std::vector<RowRange> cut_blocks(const RowLengths& lengths, std::size_t count, const WorkModel& work_model) {
  CONCERTO_CHECK(count > 0, "at least one block");
  const std::vector<double> work = chunk_work(lengths, work_model);
  double remaining = 0.0;
  for (const double w : work) remaining += w;

  std::vector<RowRange> blocks;
  std::size_t chunk = 0;
  while (chunk < work.size()) {
    // Each block aims at an equal share of what is left, so that one huge chunk does not starve those behind it.
    const std::size_t blocks_left = count - blocks.size();
    const double target = remaining / static_cast<double>(blocks_left);
    const auto begin = static_cast<RowIndex>(chunk);
    double taken = work[chunk++];
    while (chunk < work.size() && (blocks_left == 1 || taken + work[chunk] / 2 <= target)) taken += work[chunk++];
    remaining -= taken;
    blocks.push_back(
        {chunk_range(lengths.rows, begin).begin, chunk_range(lengths.rows, static_cast<RowIndex>(chunk - 1)).end});
  }
  return blocks;
}

std::vector<EntryIndex> kept_offsets(const RowLengths& lengths, std::span<const RowRange> rows) {
  std::vector<EntryIndex> offsets;
  offsets.reserve(std::size_t{lengths.rows} + 1);
  offsets.push_back(0);
  for (const RowRange range : rows) {
    CONCERTO_CHECK(range.begin + std::size_t{1} >= offsets.size(), "ranges of rows out of order");
    offsets.resize(std::size_t{range.begin} + 1, offsets.back());
    const EntryIndex shift = lengths.offsets[range.begin] - offsets.back();
    for (RowIndex r = range.begin; r < range.end; ++r) offsets.push_back(lengths.offsets[r + 1] - shift);
  }
  offsets.resize(std::size_t{lengths.rows} + 1, offsets.back());
  return offsets;
}

std::vector<EntryIndex> local_offsets(const RowLengths& lengths, std::span<const RowRange> rows) {
  std::vector<EntryIndex> offsets{0};
  for (const RowRange range : rows) {
    const EntryIndex shift = lengths.offsets[range.begin] - offsets.back();
    for (RowIndex r = range.begin; r < range.end; ++r) offsets.push_back(lengths.offsets[r + 1] - shift);
  }
  return offsets;
}

CompressedMatrix keep_rows(const CompressedRows& matrix, std::span<const RowRange> rows) {
  return with_entries_of(matrix, rows, kept_offsets(matrix, rows));
}

CompressedMatrix local_rows(const CompressedRows& matrix, std::span<const RowRange> rows) {
  return with_entries_of(matrix, rows, local_offsets(matrix, rows));
}

void add_rows(std::vector<RowRange>& set, RowRange rows) {
  if (rows.size() == 0) return;
  const auto first = std::ranges::lower_bound(set, rows.begin, {}, &RowRange::end);
  const auto last = std::ranges::upper_bound(set, rows.end, {}, &RowRange::begin);
  if (first != last) rows = {std::min(rows.begin, first->begin), std::max(rows.end, std::prev(last)->end)};
  set.insert(set.erase(first, last), rows);
}

std::vector<RowRange> rows_within(std::span<const RowRange> set, RowRange bounds) {
  std::vector<RowRange> within;
  auto range = std::ranges::upper_bound(set, bounds.begin, {}, &RowRange::end);
  for (; bounds.size() > 0 && range != set.end() && range->begin < bounds.end; ++range) {
    within.push_back({std::max(range->begin, bounds.begin), std::min(range->end, bounds.end)});
  }
  return within;
}

std::vector<RowRange> rows_without(std::span<const RowRange> set, std::span<const RowRange> removed) {
  std::vector<RowRange> left;
  for (RowRange rest : set) {
    for (const RowRange gap : rows_within(removed, rest)) {
      if (rest.begin < gap.begin) left.push_back({rest.begin, gap.begin});
      rest.begin = gap.end;
    }
    if (rest.size() > 0) left.push_back(rest);
  }
  return left;
}

bool has_rows(std::span<const RowRange> set, RowRange rows) noexcept {
  auto range = std::ranges::upper_bound(set, rows.begin, {}, &RowRange::end);
  for (; rows.begin < rows.end && range != set.end() && range->begin <= rows.begin; ++range) rows.begin = range->end;
  return rows.begin >= rows.end;
}

std::vector<RowRange> whole_chunks(std::span<const RowRange> set, RowIndex rows) {
  const RowIndex size = chunk_rows(rows);
  std::vector<RowRange> chunks;
  for (const RowRange range : set) {
    if (range.size() > 0) add_rows(chunks, {range.begin / size * size, chunk_range(rows, (range.end - 1) / size).end});
  }
  return chunks;
}

std::vector<RowRange> cut_batches(RowIndex rows, std::uint64_t row_bytes, std::uint64_t batch_bytes) {
  const std::uint64_t size = std::max<std::uint64_t>(1, batch_bytes / row_bytes / chunk_rows(rows)) * chunk_rows(rows);
  std::vector<RowRange> batches;
  for (std::uint64_t begin = 0; begin < rows; begin += size) {
    batches.push_back(
        {static_cast<RowIndex>(begin), static_cast<RowIndex>(std::min<std::uint64_t>(begin + size, rows))});
  }
  return batches;
}

}  // namespace concerto
