// The stage of a softmax step that reads the interactions (the positives). A warp sums one segment of a row, and marks
// the positives that are also in the row's sample of negatives.
#include "core/bf16.cuh"
#include "core/shadow.hpp"
#include "device/launch.cuh"
#include "softmax/batch.hpp"
#include "softmax/lane_sum.cuh"
#include "softmax/sample_search.cuh"
#include "softmax/score_tile.cuh"

namespace concerto::cuda {
namespace {

constexpr unsigned kPullBlock = 128;

/// Sets the mask bits of the segment's positives that are in the row's sample. Each lane looks up every 32nd
/// interaction by binary search.
__device__ __forceinline__ void mask_sampled_positives(const SoftmaxBatch& b, const WorkItem& segment,
                                                       std::uint64_t row) {
  const std::uint64_t anchor = b.nearest[row];
  const RowIndex* sample = b.sample_rows + anchor * b.capacity;
  const std::uint32_t length = b.sample_lengths[anchor];
  if (length == 0) return;
  for (std::uint32_t e = threadIdx.x % 32; e < segment.length; e += 32) {
    const std::uint32_t place = find_in_sample(sample, length, b.columns[segment.begin + e]);
    if (place < length) atomicOr(&b.masks[row * (b.capacity / 32) + place / 32], 1U << place % 32);
  }
}

template <bool kBf16>
__device__ __forceinline__ void load_factors(const SoftmaxBatch& b, std::uint64_t at, float (&factors)[4]) {
  if constexpr (kBf16) {
    const uint2 pairs = *reinterpret_cast<const uint2*>(b.fixed_shadow + at);
    factors[0] = bf16_low(pairs.x);
    factors[1] = bf16_high(pairs.x);
    factors[2] = bf16_low(pairs.y);
    factors[3] = bf16_high(pairs.y);
  } else {
    load_four(b.fixed + at, factors);
  }
}

/// Sums one segment per warp, with four columns per lane. If a row needs only some of the lanes, groups of lanes
/// process different interactions.
template <bool kBf16>
__global__ void __launch_bounds__(kPullBlock) pull_segments(SoftmaxBatch b) {
  const std::uint64_t number = (blockIdx.x * kPullBlock + threadIdx.x) / 32;
  if (number >= b.segment_count) return;
  const WorkItem segment = b.segments[number];
  mask_sampled_positives(b, segment, b.owners[number]);
  const unsigned lanes = b.stride <= 16 ? 4 : b.stride <= 32 ? 8 : b.stride <= 64 ? 16 : 32;
  const unsigned group = threadIdx.x % 32 / lanes;
  const unsigned groups = 32 / lanes;
  for (std::uint32_t first = 0; first < b.stride; first += 4 * lanes) {
    const std::uint32_t column = first + threadIdx.x % lanes * 4;
    const std::uint32_t length = column < b.stride ? segment.length : 0;
    float sums[4] = {};
    float weight = 0.0F;
#pragma unroll 4
    for (std::uint32_t e = group; e < length; e += groups) {
      const float value = b.values != nullptr ? b.values[segment.begin + e] : 1.0F;
      float factors[4];
      load_factors<kBf16>(b, std::uint64_t{b.columns[segment.begin + e]} * b.stride + column, factors);
#pragma unroll
      for (unsigned c = 0; c < 4; ++c) sums[c] += value * factors[c];
      weight += value;
    }
#pragma unroll
    for (unsigned c = 0; c < 4; ++c) sums[c] = lane_sum(column + c + 1 == b.rank ? weight : sums[c], lanes);
    if (group == 0 && column < b.stride) store_four(sums, b.pulls + number * b.stride + column);
  }
}

}  // namespace

void sum_batch_positives(const Stream& stream, const SoftmaxBatch& batch) {
  fill_zero(stream, batch.masks, std::size_t{batch.row_count} * (batch.capacity / 32) * sizeof(std::uint32_t));
  launch(stream, "pull_segments", batch.fixed_shadow != nullptr ? pull_segments<true> : pull_segments<false>,
         {.grid_x = blocks_for(batch.segment_count, kPullBlock / 32), .block = kPullBlock}, batch);
}

}  // namespace concerto::cuda
