// The anchors and their sampled negatives in device memory (see `NegativeDraw`).
#pragma once

#include <cstdint>

#include "core/cuda_backend.hpp"

namespace concerto::cuda {

inline constexpr const char* kNegativesName = "negatives of the softmax loss";

/// The tile size in which the kernels process rows, anchors and negatives.
inline constexpr std::uint32_t kSoftmaxTile = 64;

/// Returns the capacity for a sample of at most `longest` rows, rounded up to a whole number of tiles.
[[nodiscard]] constexpr std::uint32_t sample_capacity(std::uint32_t longest) noexcept {
  return longest == 0 ? kSoftmaxTile : (longest + kSoftmaxTile - 1) / kSoftmaxTile * kSoftmaxTile;
}

/// The device form of `NegativeSamples`. The samples grow from epoch to epoch, so their array sizes are rounded up to
/// powers of 2, which lets the memory pool reuse them.
struct NegativesBuffer final : Buffer {
  NegativesBuffer(MemoryPool& pool, std::uint32_t count, const TableShape& fixed_shape, std::uint32_t longest);
  [[nodiscard]] std::uint64_t bytes() const noexcept override {
    return anchors.bytes() + lengths.bytes() + rows.bytes() + weights.bytes();
  }

  std::uint32_t anchor_count;
  TableShape fixed;                    ///< The shape of the matrix that was sampled.
  std::uint32_t capacity;              ///< The sample of anchor a begins at a * capacity.
  DeviceArray<float> anchors;          ///< The anchors, padded like the rows of a factor matrix.
  DeviceArray<std::uint32_t> lengths;  ///< The size of each anchor's sample.
  DeviceArray<RowIndex> rows;          ///< The sampled row indices, ascending within each sample.
  DeviceArray<float> weights;
};

}  // namespace concerto::cuda
