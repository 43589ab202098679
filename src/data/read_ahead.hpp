// Streams over interactions that are in memory-mapped files and do not fit in memory.
#pragma once

#include <array>
#include <cstddef>
#include <functional>
#include <future>
#include <span>

#include "concerto/data/ratings.hpp"

namespace concerto {

/// Calls `visit` for consecutive batches of rows of a memory-mapped matrix. A batch consists of whole chunks and has
/// about 2 to 32 MiB. The next batch is read from disk during each call, and a batch is evicted from resident memory
/// afterwards. A matrix that fits in one batch is neither prefetched nor evicted.
void stream_rows(const CompressedRows& matrix, const std::function<void(RowRange)>& visit);

/// Evicts a memory-mapped matrix from resident memory.
void drop_pages(const CompressedRows& matrix) noexcept;

/// Prefetches the interactions of a memory-mapped matrix from disk, one range of rows ahead of their use.
class ReadAhead {
 public:
  /// Loads the rows `now` of `matrix`, and starts prefetching the rows `next` of `next_matrix`. Evicts the rows that
  /// were in use before.
  void advance(const CompressedRows& matrix, RowRange now, const CompressedRows& next_matrix, RowRange next);

 private:
  using Spans = std::array<std::span<const std::byte>, 2>;
  Spans in_use_{};
  Spans loading_{};
  std::future<void> loaded_;
};

/// Returns the number of batches in which a matrix is streamed.
[[nodiscard]] std::size_t streamed_batches(const CompressedRows& matrix) noexcept;

}  // namespace concerto
