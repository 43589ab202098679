// Passing over interactions that are mapped from files and do not fit into memory.
#pragma once

#include <array>
#include <cstddef>
#include <functional>
#include <future>
#include <span>

#include "concerto/data/ratings.hpp"

namespace concerto {

/// Visits consecutive batches of whole chunks of a matrix in mapped files. The next batch is read from the disk during
/// a visit, and a batch is dropped from resident memory after it. Batches have 2 to 32 MiB.
void stream_rows(const CompressedRows& matrix, const std::function<void(RowRange)>& visit);

/// Removes a matrix in mapped files from resident memory.
void drop_pages(const CompressedRows& matrix) noexcept;

/// Reads the entries of a matrix in mapped files from the disk, one range of rows ahead of their use.
class ReadAhead {
 public:
  /// Says that `now` is about to be used, and `next` after it. Drops the rows that were in use before.
  void advance(const CompressedRows& matrix, RowRange now, const CompressedRows& next_matrix, RowRange next);

 private:
  using Spans = std::array<std::span<const std::byte>, 2>;
  Spans in_use_{};
  Spans loading_{};
  std::future<void> loaded_;
};

/// The number of batches in which the entries of a matrix are streamed.
[[nodiscard]] std::size_t streamed_batches(const CompressedRows& matrix) noexcept;

}  // namespace concerto
