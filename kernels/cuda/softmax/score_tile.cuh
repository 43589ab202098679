// Computes the fp32 dot products between two tiles of rows in one thread block.
//
// Each thread sums 4 x 4 products in registers. The order of summation does not depend on the rows' positions in the
// tiles.
#pragma once

#include <cstdint>

#include "device/simt.cuh"
#include "softmax/negatives.hpp"

namespace concerto::cuda {

inline constexpr unsigned kScoreTileBlock = 256;

/// The shared memory of a tile. The padding spreads transposed stores over the banks.
struct alignas(16) ScoreTile {
  /// The columns loaded at a time. A factor matrix's stride is a multiple of this.
  static constexpr unsigned kDepth = 16;
  static constexpr unsigned kPitch = kSoftmaxTile + 4;
  float left[kDepth][kPitch];
  float right[kDepth][kPitch];
  float scores[kSoftmaxTile][kPitch];  ///< Scratch space for the caller, indexed by right row and then by left row.
};

/// Returns the index of the row that this thread loads from each tile.
__device__ __forceinline__ unsigned row_to_load() {
  return threadIdx.x / 4;
}
/// These two return the first of the four left rows, and of the four right rows, whose products this thread computes.
__device__ __forceinline__ unsigned first_left_row() {
  return threadIdx.x % 16 * 4;
}
__device__ __forceinline__ unsigned first_right_row() {
  return threadIdx.x / 16 * 4;
}

__device__ __forceinline__ void load_four(const float* from, float (&to)[4]) {
  const float4 four = *reinterpret_cast<const float4*>(from);
  to[0] = four.x;
  to[1] = four.y;
  to[2] = four.z;
  to[3] = four.w;
}
__device__ __forceinline__ void store_four(const float (&from)[4], float* to) {
  *reinterpret_cast<float4*>(to) = float4{from[0], from[1], from[2], from[3]};
}

/// Adds outer[i] * inner[j] to sums[i][j]. `outer` points to four aligned floats.
__device__ __forceinline__ void add_outer_product(const float* outer, const float (&inner)[4], float (&sums)[4][4]) {
  float loaded[4];
  load_four(outer, loaded);
#pragma unroll
  for (unsigned i = 0; i < 4; ++i) {
#pragma unroll
    for (unsigned j = 0; j < 4; ++j) sums[i][j] += loaded[i] * inner[j];
  }
}

/// Adds the dot product of right row first_right_row() + i and left row first_left_row() + j to sums[i][j]. `left` and
/// `right` point to row row_to_load() of each tile, or are null for a row of zeros. All threads pass a barrier before
/// any returns.
__device__ __forceinline__ void score_tile(ScoreTile& tile, const float* left, const float* right, std::uint32_t stride,
                                           float (&sums)[4][4]) {
  const unsigned part = threadIdx.x % 4 * 4;
  for (std::uint32_t column = part; column < stride; column += ScoreTile::kDepth) {
    float of_left[4] = {};
    float of_right[4] = {};
    if (left != nullptr) load_four(left + column, of_left);
    if (right != nullptr) load_four(right + column, of_right);
    __syncthreads();
#pragma unroll
    for (unsigned c = 0; c < 4; ++c) {
      tile.left[part + c][row_to_load()] = of_left[c];
      tile.right[part + c][row_to_load()] = of_right[c];
    }
    __syncthreads();
#pragma unroll
    for (unsigned c = 0; c < ScoreTile::kDepth; ++c) {
      load_four(&tile.left[c][first_left_row()], of_left);
      add_outer_product(&tile.right[c][first_right_row()], of_left, sums);
    }
  }
}

}  // namespace concerto::cuda
