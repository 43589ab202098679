// Converts between global and local row numbers (see local_rows.hpp).
#include "data/local_rows.hpp"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "base/check.hpp"

namespace concerto {

LocalRows::LocalRows(std::vector<RowRange> ranges) : ranges_(std::move(ranges)) {
  RowIndex next = 0;
  for (const RowRange rows : ranges_) firsts_.push_back(std::exchange(next, next + rows.size()));
}

RowIndex LocalRows::count(RowIndex rows) const noexcept {
  RowIndex sum = 0;
  for (const RowRange range : ranges_) sum += std::min(range.end, rows) - std::min(range.begin, rows);
  return sum;
}

RowIndex LocalRows::local(RowIndex row) const noexcept {
  const auto range = std::ranges::upper_bound(ranges_, row, {}, &RowRange::end);
  if (range == ranges_.end() || row < range->begin) return kNoRow;
  return firsts_[static_cast<std::size_t>(range - ranges_.begin())] + (row - range->begin);
}

RowRange LocalRows::local(RowRange rows) const {
  if (rows.size() == 0) return {};
  const RowIndex first = local(rows.begin);
  CONCERTO_CHECK(first != kNoRow && local(rows.end - 1) == first + rows.size() - 1, "rows of another worker");
  return {first, first + rows.size()};
}

RowIndex LocalRows::global(RowIndex row) const noexcept {
  const auto k = static_cast<std::size_t>(std::ranges::upper_bound(firsts_, row) - firsts_.begin()) - 1;
  return ranges_[k].begin + (row - firsts_[k]);
}

CompressedMatrix LocalRows::spread(CompressedMatrix matrix, std::span<const RowRange> rows, RowIndex all) const {
  const RowIndex size = count(all);
  if (matrix.rows == size) return matrix;
  std::vector<EntryIndex> offsets{0};
  offsets.reserve(std::size_t{size} + 1);
  auto next = matrix.offsets.begin() + 1;
  for (const RowRange range : rows) {
    if (range.size() == 0) continue;
    const EntryIndex before = offsets.back();
    offsets.resize(std::size_t{local(range).begin} + 1, before);
    offsets.insert(offsets.end(), next, next + range.size());
    next += range.size();
  }
  offsets.resize(std::size_t{size} + 1, matrix.columns.size());
  matrix.rows = size;
  matrix.offsets = std::move(offsets);
  return matrix;
}

}  // namespace concerto
