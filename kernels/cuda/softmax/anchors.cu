// Implements the anchor kernels (see anchors.hpp). The last factor of an anchor is 0, so its dot product with a whole
// row equals its dot product with the row's direction.
#include "core/shadow.hpp"
#include "device/launch.cuh"
#include "softmax/anchors.hpp"
#include "softmax/lane_sum.cuh"
#include "softmax/score_tile.cuh"

namespace concerto::cuda {
namespace {

/// Finds the nearest anchors for one tile of rows per thread block. One thread per row scans the scores in anchor
/// order.
__global__ void __launch_bounds__(kScoreTileBlock)
    choose_anchors(const float* anchors, std::uint32_t anchor_count, const float* table, std::uint32_t stride,
                   const RowIndex* rows, std::uint32_t count, std::uint32_t* nearest) {
  auto& tile = *reinterpret_cast<ScoreTile*>(dynamic_shared());
  const std::uint32_t first = blockIdx.x * kSoftmaxTile;
  const float* row =
      first + row_to_load() < count ? table + std::uint64_t{rows[first + row_to_load()]} * stride : nullptr;
  float best = -INFINITY;
  std::uint32_t found = 0;
  for (std::uint32_t begin = 0; begin < anchor_count; begin += kSoftmaxTile) {
    const std::uint32_t loaded = begin + row_to_load();
    float sums[4][4] = {};
    score_tile(tile, row, loaded < anchor_count ? anchors + std::uint64_t{loaded} * stride : nullptr, stride, sums);
#pragma unroll
    for (unsigned i = 0; i < 4; ++i) store_four(sums[i], &tile.scores[first_right_row() + i][first_left_row()]);
    __syncthreads();
    if (threadIdx.x >= kSoftmaxTile) continue;
    for (std::uint32_t a = 0; a < kSoftmaxTile && begin + a < anchor_count; ++a) {
      const float score = tile.scores[a][threadIdx.x];
      found = score > best ? begin + a : found;
      best = score > best ? score : best;
    }
  }
  if (threadIdx.x < kSoftmaxTile && first + threadIdx.x < count) nearest[first + threadIdx.x] = found;
}

/// Initializes each anchor with the direction of one row, using one thread block per anchor.
__global__ void start_anchors(const float* table, std::uint32_t rank, std::uint32_t stride, const RowIndex* rows,
                              float* anchors) {
  const float* row = table + std::uint64_t{rows[blockIdx.x]} * stride;
  for (std::uint32_t c = threadIdx.x; c < stride; c += blockDim.x)
    anchors[std::uint64_t{blockIdx.x} * stride + c] = c + 1 < rank ? row[c] : 0.0F;
}

/// Adds to each anchor the rows that are nearest to it, in order, and normalizes it. Uses one warp per anchor.
__global__ void move_anchors(const float* table, std::uint32_t rank, std::uint32_t stride, const RowIndex* rows,
                             const std::uint32_t* nearest, std::uint32_t count, float* anchors) {
  const unsigned lane = threadIdx.x;
  float* anchor = anchors + std::uint64_t{blockIdx.x} * stride;
  for (std::uint32_t first = 0; first < count; first += 32) {
    unsigned own = __ballot_sync(kEveryLane, first + lane < count && nearest[first + lane] == blockIdx.x);
    for (; own != 0; own &= own - 1) {
      const float* row = table + std::uint64_t{rows[first + __ffs(own) - 1]} * stride;
      for (std::uint32_t c = lane; c + 1 < rank; c += 32) anchor[c] += row[c];
    }
  }
  float squared = 0.0F;
  for (std::uint32_t c = lane; c < rank; c += 32) squared += anchor[c] * anchor[c];
  squared = lane_sum(squared);
  const float inverse = squared > 0.0F ? rsqrtf(squared) : 0.0F;
  for (std::uint32_t c = lane; c < rank; c += 32) anchor[c] *= inverse;
}

}  // namespace

void find_nearest_anchors(const Stream& stream, const NegativesBuffer& negatives, const TableBuffer& table,
                          const RowIndex* rows, std::uint32_t count, std::uint32_t* nearest) {
  if (count == 0) return;
  if (negatives.anchor_count == 1) return fill_zero(stream, nearest, count * sizeof(std::uint32_t));
  launch(stream, "choose_anchors", choose_anchors,
         {.grid_x = blocks_for(count, kSoftmaxTile), .block = kScoreTileBlock, .shared_bytes = sizeof(ScoreTile)},
         negatives.anchors.data(), negatives.anchor_count, table.master.data(), table.stride, rows, count, nearest);
}

void place_anchors(MemoryPool& pool, const Stream& stream, const TableBuffer& fixed,
                   const DeviceArray<RowIndex>& clustered, NegativesBuffer& negatives) {
  if (fixed.shape.rows == 0) return fill_zero(stream, negatives.anchors.data(), negatives.anchors.bytes());
  const LaunchShape warps{.grid_x = negatives.anchor_count, .block = 32};
  launch(stream, "start_anchors", start_anchors, warps, fixed.master.data(), fixed.shape.rank, fixed.stride,
         clustered.data(), negatives.anchors.data());
  const auto part = static_cast<std::uint32_t>((clustered.size() - negatives.anchor_count) / kAnchorRounds);
  DeviceArray<std::uint32_t> nearest(pool, part, kNegativesName);
  for (std::size_t round = 0; round < kAnchorRounds; ++round) {
    const RowIndex* rows = clustered.data() + negatives.anchor_count + round * part;
    find_nearest_anchors(stream, negatives, fixed, rows, part, nearest.data());
    launch(stream, "move_anchors", move_anchors, warps, fixed.master.data(), fixed.shape.rank, fixed.stride, rows,
           nearest.data(), part, negatives.anchors.data());
  }
}

}  // namespace concerto::cuda
