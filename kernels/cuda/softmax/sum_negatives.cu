// The stage of a softmax step that reads the negatives, fused like an attention kernel.
//
// A thread block handles a tile of rows that share an anchor. For each part of the sample in turn, it computes the
// scores, their masked exponentials and the weighted sum of the negatives. The scores never leave the multiprocessor.
#include <numbers>

#include "device/launch.cuh"
#include "softmax/batch.hpp"
#include "softmax/lane_sum.cuh"
#include "softmax/score_tile.cuh"

namespace concerto::cuda {
namespace {

constexpr float kLog2E = std::numbers::log2e_v<float>;

/// Writes `b.exponents`, with one thread per position in a sample.
__global__ void weigh_negatives(SoftmaxBatch b) {
  const std::uint32_t place = blockIdx.x * blockDim.x + threadIdx.x;
  const std::uint64_t at = std::uint64_t{blockIdx.y} * b.capacity + place;
  float2 terms{0.0F, -INFINITY};
  if (place < b.sample_lengths[blockIdx.y]) {
    terms.x = b.fixed[std::uint64_t{b.sample_rows[at]} * b.stride + b.rank - 1];
    terms.y = log2f(b.sample_weights[at]);
    if (b.terms.side == Side::kItems) terms.y += log2f(b.terms.balance) - kLog2E * normalizer_of(terms.x);
  }
  reinterpret_cast<float2*>(b.exponents)[at] = terms;
}

/// The rows that a thread block handles, and their sample of negatives.
struct AnchorRowTile {
  const std::uint32_t* rows = nullptr;
  std::uint32_t size = 0;  ///< The number of rows. It is 0 for surplus thread blocks that have no tile.
  const RowIndex* sample = nullptr;
  const float* exponents = nullptr;
  std::uint32_t length = 0;

  /// Returns the row at position `place`. A partial tile repeats its last row.
  [[nodiscard]] __device__ std::uint32_t row(unsigned place) const { return rows[place < size ? place : size - 1]; }
};

__device__ __forceinline__ AnchorRowTile tile_of_block(const SoftmaxBatch& b) {
  const std::uint32_t* rows = b.grouped;
  std::uint32_t first = blockIdx.x * kSoftmaxTile;
  for (std::uint32_t anchor = 0; anchor < b.anchor_count; ++anchor) {
    const std::uint32_t size = b.group_sizes[anchor];
    if (first < size) {
      const std::uint64_t at = std::uint64_t{anchor} * b.capacity;
      return {rows + first, size - first < kSoftmaxTile ? size - first : kSoftmaxTile, b.sample_rows + at,
              b.exponents + 2 * at, b.sample_lengths[anchor]};
    }
    rows += size;
    first -= (size + kSoftmaxTile - 1) / kSoftmaxTile * kSoftmaxTile;
  }
  return {};
}

/// Returns 2^exponent, with the exponent capped, or 0 if bit `bit` of `mask` is set.
__device__ __forceinline__ float masked_exp2(float exponent, std::uint32_t mask, unsigned bit) {
  return (mask >> bit & 1U) != 0 ? 0.0F : exp2f(fminf(exponent, kLargestExponent * kLog2E));
}

// The fp32 kernel.

/// Writes the terms e_j (see `SoftmaxStep`) to shared memory, for the tile of negatives that starts at `first`.
__device__ __forceinline__ void compute_tile_exponentials(const SoftmaxBatch& b, const AnchorRowTile& tile,
                                                          std::uint32_t first, ScoreTile& shared) {
  const float* row = b.target + std::uint64_t{b.table_rows[tile.row(row_to_load())]} * b.stride;
  const std::uint32_t loaded = first + row_to_load();
  float scores[4][4] = {};
  score_tile(shared, row, loaded < tile.length ? b.fixed + std::uint64_t{tile.sample[loaded]} * b.stride : nullptr,
             b.stride, scores);
  const float scale = kLog2E / b.terms.temperature;
  const std::uint32_t place = first + first_right_row();
#pragma unroll
  for (unsigned r = 0; r < 4; ++r) {
    const std::uint32_t mask = b.masks[std::uint64_t{tile.row(first_left_row() + r)} * (b.capacity / 32) + place / 32];
#pragma unroll
    for (unsigned j = 0; j < 4; ++j)
      scores[j][r] = masked_exp2(fmaf(scale, scores[j][r], tile.exponents[2 * (place + j) + 1]), mask, place % 32 + j);
  }
#pragma unroll
  for (unsigned j = 0; j < 4; ++j) store_four(scores[j], &shared.scores[first_right_row() + j][first_left_row()]);
  __syncthreads();
}

/// Adds the tile of negatives that starts at `first`, weighted by their softmax terms in `shared`, to `b.pushes`. These
/// sums stay in global memory, so any number of factors is supported. Each thread handles four columns of four rows at
/// a time.
__device__ __forceinline__ void add_negative_tile(const SoftmaxBatch& b, const AnchorRowTile& tile, std::uint32_t first,
                                                  const ScoreTile& shared) {
  const unsigned first_row = threadIdx.x / 16 * 4;
  if (first_row >= tile.size) return;
  const std::uint32_t count = tile.length - first < kSoftmaxTile ? tile.length - first : kSoftmaxTile;
  for (std::uint32_t column = threadIdx.x % 16 * 4; column < b.rank; column += 64) {
    float sums[4][4] = {};
#pragma unroll 4
    for (std::uint32_t j = 0; j < count; ++j) {
      float factors[4];
      load_four(b.fixed + std::uint64_t{tile.sample[first + j]} * b.stride + column, factors);
#pragma unroll
      for (unsigned c = 0; c < 4; ++c) factors[c] = column + c + 1 == b.rank ? 1.0F : factors[c];
      add_outer_product(&shared.scores[j][first_row], factors, sums);
    }
#pragma unroll
    for (unsigned r = 0; r < 4; ++r) {
      if (first_row + r >= tile.size) continue;
      float* push = b.pushes + std::uint64_t{tile.rows[first_row + r]} * b.stride + column;
      float before[4] = {};
      if (first > 0) load_four(push, before);
#pragma unroll
      for (unsigned c = 0; c < 4; ++c) sums[r][c] += before[c];
      store_four(sums[r], push);
    }
  }
}

__global__ void __launch_bounds__(kScoreTileBlock, 2) push_in_fp32(SoftmaxBatch b) {
  auto& shared = *reinterpret_cast<ScoreTile*>(dynamic_shared());
  const AnchorRowTile tile = tile_of_block(b);
  if (tile.size == 0) return;
  // An empty sample still needs one iteration, which writes zeros.
  for (std::uint32_t first = 0; first == 0 || first < tile.length; first += kSoftmaxTile) {
    compute_tile_exponentials(b, tile, first, shared);
    add_negative_tile(b, tile, first, shared);
  }
}

// The bf16 kernel.

/// The threads per block. Each warp keeps 16 rows and their sums in registers. device/simt.cuh describes the tensor
/// core fragments.
constexpr unsigned kPushBlock = kSoftmaxTile / 16 * 32;

/// A shared memory buffer for 32 negatives, which correspond to one word of a mask. The padding avoids bank conflicts.
template <unsigned kWidth>
struct NegativeStage {
  static constexpr unsigned kNegatives = 32;
  std::uint16_t rows[kNegatives][kWidth + 8];

  /// Starts an asynchronous copy of the negatives from position `first` on. Elements beyond the end of a row or of the
  /// sample are set to zero.
  __device__ __forceinline__ void fill(const SoftmaxBatch& b, const AnchorRowTile& tile, std::uint32_t first) {
    const unsigned j = threadIdx.x / 4;
    const bool exists = first + j < tile.length;
    const std::uint16_t* row = b.fixed_shadow + (exists ? std::uint64_t{tile.sample[first + j]} * b.stride : 0);
#pragma unroll
    for (unsigned part = 0; part < kWidth / 32; ++part) {
      const unsigned column = 32 * part + threadIdx.x % 4 * 8;
      const bool is_read = exists && column < b.stride;
      copy_async<16>(&rows[j][column], row + (is_read ? column : 0), is_read ? 16 : 0);
    }
    copy_async_commit();
  }
};

/// One lane's tensor core fragments of the 16 rows that its warp handles. The lane holds parts of rows lane / 4 and
/// lane / 4 + 8.
template <unsigned kWidth>
struct WarpRows {
  std::uint32_t directions[kWidth / 16][4];
  float pushes[kWidth / 8][4] = {};
  float last_factors[2];  ///< The rows' last factors, multiplied by `scale`.
  float masses[2] = {};
  std::uint32_t numbers[2];
  float scale;

  __device__ __forceinline__ static unsigned row_in_tile(unsigned half) {
    return threadIdx.x / 32 * 16 + threadIdx.x % 32 / 4 + 8 * half;
  }

  __device__ __forceinline__ WarpRows(const SoftmaxBatch& b, const AnchorRowTile& tile)
      : scale(kLog2E / b.terms.temperature) {
#pragma unroll
    for (unsigned half = 0; half < 2; ++half) {
      numbers[half] = tile.row(row_in_tile(half));
      const float* row = b.target + std::uint64_t{b.table_rows[numbers[half]]} * b.stride;
      last_factors[half] = scale * row[b.rank - 1];
#pragma unroll
      for (unsigned eight = 0; eight < kWidth / 8; ++eight) {
        const unsigned column = 8 * eight + threadIdx.x % 4 * 2;
        const float2 pair = column + 1 < b.rank ? *reinterpret_cast<const float2*>(row + column) : float2{0.0F, 0.0F};
        directions[eight / 2][eight % 2 * 2 + half] = bf16_pair(pair.x, column + 2 < b.rank ? pair.y : 0.0F);
      }
    }
  }

  /// Accumulates the 16 negatives that start at position `first` of `stage`. `exponents` and `masks` are indexed by
  /// position in the stage.
  __device__ __forceinline__ void add(const NegativeStage<kWidth>& stage, unsigned first, const float* exponents,
                                      const std::uint32_t (&masks)[2]) {
    const unsigned lane = threadIdx.x % 32;
    float cosines[2][4] = {};
#pragma unroll
    for (unsigned step = 0; step < kWidth / 16; ++step) {
#pragma unroll
      for (unsigned n = 0; n < 2; ++n) {
        const auto* pairs = reinterpret_cast<const std::uint32_t*>(&stage.rows[first + 8 * n + lane / 4][16 * step]);
        multiply_bf16(cosines[n], directions[step], pairs[lane % 4], pairs[lane % 4 + 4]);
      }
    }
    std::uint32_t powers[4];
#pragma unroll
    for (unsigned n = 0; n < 2; ++n) {
      const unsigned j = first + 8 * n + lane % 4 * 2;
      const float4 terms = *reinterpret_cast<const float4*>(exponents + std::size_t{2} * j);
#pragma unroll
      for (unsigned half = 0; half < 2; ++half) {
        const float low = masked_exp2(
            fmaf(scale, cosines[n][std::size_t{2} * half], fmaf(last_factors[half], terms.x, terms.y)), masks[half], j);
        const float high = masked_exp2(
            fmaf(scale, cosines[n][2 * half + 1], fmaf(last_factors[half], terms.z, terms.w)), masks[half], j + 1);
        masses[half] += low + high;
        powers[2 * n + half] = bf16_pair(low, high);
      }
    }
#pragma unroll
    for (unsigned step = 0; step < kWidth / 16; ++step) {
      std::uint32_t factors[4];
      load_matrices_transposed(factors, &stage.rows[first + lane % 16][16 * step + lane / 16 * 8]);
      multiply_bf16(pushes[2 * step], powers, factors[0], factors[1]);
      multiply_bf16(pushes[2 * step + 1], powers, factors[2], factors[3]);
    }
  }

  __device__ __forceinline__ void store(const SoftmaxBatch& b, const AnchorRowTile& tile) const {
#pragma unroll
    for (unsigned half = 0; half < 2; ++half) {
      const float mass = lane_sum(masses[half], 1, 4);
      float* push = b.pushes + std::uint64_t{numbers[half]} * b.stride;
#pragma unroll
      for (unsigned eight = 0; eight < kWidth / 8; ++eight) {
        const unsigned column = 8 * eight + threadIdx.x % 4 * 2;
        if (row_in_tile(half) >= tile.size || column >= b.rank) continue;
        *reinterpret_cast<float2*>(push + column) = float2{column + 1 == b.rank ? mass : pushes[eight][2 * half],
                                                           column + 2 == b.rank ? mass : pushes[eight][2 * half + 1]};
      }
    }
  }
};

/// Computes each row's weighted sum of negatives (`b.pushes`) on tensor cores. One buffer of negatives is loaded while
/// the other is used.
template <unsigned kWidth>
__global__ void __launch_bounds__(kPushBlock, 2) push_in_bf16(SoftmaxBatch b) {
  require_bf16_products();
  using Stage = NegativeStage<kWidth>;
  auto* stages = reinterpret_cast<Stage*>(dynamic_shared());
  const AnchorRowTile tile = tile_of_block(b);
  if (tile.size == 0) return;
  if (tile.length > 0) stages[0].fill(b, tile, 0);
  WarpRows<kWidth> rows(b, tile);
  for (std::uint32_t word = 0; word * Stage::kNegatives < tile.length; ++word) {
    const std::uint32_t first = word * Stage::kNegatives;
    const std::uint32_t masks[2] = {b.masks[rows.numbers[0] * (b.capacity / 32) + word],
                                    b.masks[rows.numbers[1] * (b.capacity / 32) + word]};
    copy_async_wait<0>();
    __syncthreads();
    if (first + Stage::kNegatives < tile.length) stages[(word + 1) % 2].fill(b, tile, first + Stage::kNegatives);
    if (threadIdx.x / 32 * 16 >= tile.size) continue;
#pragma unroll 1
    for (unsigned j = 0; j < Stage::kNegatives; j += 16)
      rows.add(stages[word % 2], j, tile.exponents + std::size_t{2} * first, masks);
  }
  rows.store(b, tile);
}

template <unsigned kWidth>
void launch_in_bf16(const Stream& stream, const SoftmaxBatch& batch, unsigned tiles) {
  launch(stream, "push_in_bf16", push_in_bf16<kWidth>,
         {.grid_x = tiles, .block = kPushBlock, .shared_bytes = 2 * sizeof(NegativeStage<kWidth>)}, batch);
}

}  // namespace

void prepare_exponents(const Stream& stream, const SoftmaxBatch& batch) {
  launch(stream, "weigh_negatives", weigh_negatives,
         {.grid_x = batch.capacity / kSoftmaxTile, .grid_y = batch.anchor_count, .block = kSoftmaxTile}, batch);
}

void sum_batch_negatives(const Stream& stream, const SoftmaxBatch& batch) {
  // An upper bound, because the host does not know the sizes of the anchors' groups, and each may end with a partial
  // tile.
  const unsigned tiles = batch.row_count / kSoftmaxTile + std::min(batch.anchor_count, batch.row_count);
  if (batch.fixed_shadow == nullptr) {
    return launch(stream, "push_in_fp32", push_in_fp32,
                  {.grid_x = tiles, .block = kScoreTileBlock, .shared_bytes = sizeof(ScoreTile)}, batch);
  }
  if (batch.stride <= 32) return launch_in_bf16<32>(stream, batch, tiles);
  if (batch.stride <= 64) return launch_in_bf16<64>(stream, batch, tiles);
  if (batch.stride <= 96) return launch_in_bf16<96>(stream, batch, tiles);
  if (batch.stride <= 128) return launch_in_bf16<128>(stream, batch, tiles);
  if (batch.stride <= 192) return launch_in_bf16<192>(stream, batch, tiles);
  launch_in_bf16<256>(stream, batch, tiles);
}

}  // namespace concerto::cuda
