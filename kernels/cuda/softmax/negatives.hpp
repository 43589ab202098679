// The anchors of a draw and their samples, in device memory (see NegativeDraw).
#pragma once

#include <cstdint>

#include "core/cuda_backend.hpp"

namespace concerto::cuda {

inline constexpr const char* kNegativesName = "negatives of the softmax loss";

/// The kernels take rows, anchors and negatives in tiles of this many.
inline constexpr std::uint32_t kSoftmaxTile = 64;

/// The room for a sample of at most `longest` rows, which is a whole number of tiles.
[[nodiscard]] constexpr std::uint32_t sample_capacity(std::uint32_t longest) noexcept {
  return longest == 0 ? kSoftmaxTile : (longest + kSoftmaxTile - 1) / kSoftmaxTile * kSoftmaxTile;
}

/// The samples grow from epoch to epoch. Their arrays have sizes that are powers of 2, so that the pool can reuse them.
struct NegativesBuffer final : Buffer {
  NegativesBuffer(MemoryPool& pool, std::uint32_t count, const TableShape& fixed_shape, std::uint32_t longest);
  [[nodiscard]] std::uint64_t bytes() const noexcept override {
    return anchors.bytes() + lengths.bytes() + rows.bytes() + weights.bytes();
  }

  std::uint32_t anchor_count;
  TableShape fixed;                    ///< of the matrix that the samples are from
  std::uint32_t capacity;              ///< The sample of anchor a begins at a * capacity.
  DeviceArray<float> anchors;          ///< They are padded like the rows of a table.
  DeviceArray<std::uint32_t> lengths;  ///< by anchor
  DeviceArray<RowIndex> rows;          ///< They ascend within a sample.
  DeviceArray<float> weights;
};

}  // namespace concerto::cuda
