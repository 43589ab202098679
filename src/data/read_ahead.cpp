// See read_ahead.hpp. A background thread loads the next batch while the caller works on the current one.
#include "data/read_ahead.hpp"

#include <algorithm>
#include <vector>

#include "base/system/pages.hpp"
#include "data/partition.hpp"

namespace concerto {
namespace {

std::array<std::span<const std::byte>, 2> row_data_spans(const CompressedRows& matrix, RowRange rows) {
  if (rows.size() == 0) return {};
  const EntryIndex first = matrix.offsets[rows.begin];
  const EntryIndex count = matrix.offsets[rows.end] - first;
  return {std::as_bytes(matrix.columns.subspan(first, count)),
          std::as_bytes(matrix.values.empty() ? matrix.values : matrix.values.subspan(first, count))};
}

}  // namespace

void ReadAhead::advance(const CompressedRows& matrix, RowRange now, const CompressedRows& next_matrix, RowRange next) {
  std::ranges::for_each(in_use_, drop_file_pages);
  in_use_ = row_data_spans(matrix, now);
  if (loaded_.valid()) loaded_.get();
  if (in_use_[0].data() != loading_[0].data()) {  // The wrong rows were prefetched.
    std::ranges::for_each(loading_, drop_file_pages);
    std::ranges::for_each(in_use_, load_file_pages);
  }
  loading_ = row_data_spans(next_matrix, next);
  loaded_ = std::async(std::launch::async | std::launch::deferred,
                       [spans = loading_] { std::ranges::for_each(spans, load_file_pages); });
}

std::size_t streamed_batches(const CompressedRows& matrix) noexcept {
  const std::size_t bytes = matrix.columns.size_bytes() + matrix.values.size_bytes();
  return bytes / std::clamp(bytes / 64, std::size_t{2} << 20U, std::size_t{32} << 20U) + 1;
}

void drop_pages(const CompressedRows& matrix) noexcept {
  for (const auto part : {std::as_bytes(matrix.offsets), std::as_bytes(matrix.columns), std::as_bytes(matrix.values)})
    drop_file_pages(part);
}

void stream_rows(const CompressedRows& matrix, const std::function<void(RowRange)>& visit) {
  if (streamed_batches(matrix) == 1) return visit({0, matrix.rows});
  std::vector<RowRange> batches = cut_blocks(matrix, streamed_batches(matrix), {1.0, 0.0});
  batches.emplace_back();
  drop_file_pages(std::as_bytes(matrix.offsets));
  ReadAhead disk;
  for (std::size_t k = 0; k + 1 < batches.size(); ++k) {
    disk.advance(matrix, batches[k], matrix, batches[k + 1]);
    visit(batches[k]);
    drop_file_pages(std::as_bytes(matrix.offsets.first(batches[k].end)));
  }
  disk.advance(matrix, {}, matrix, {});
}

}  // namespace concerto
