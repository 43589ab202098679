// Turns lists that were screened in bf16 into exact lists, and finds the queries for which that is not possible.
//
// Let x be a query, y a candidate, and x', y' their bf16 copies. By the Cauchy-Schwarz inequality,
//   |x.y - x'.y'| <= |x - x'| |y| + |x'| |y - y'|.
// The fp32 sums of f products add at most f 2^-21 (|x| + |x - x'|) (|y| + |y - y'|). That allows 2^-22 for each term
// on tensor cores, which truncate, and 2^-24 for each term of the rescoring. With the largest |y| and |y - y'| of all
// candidates, this bounds the error of every score of a query. For cosines, all norms are multiplied by the scale of
// their row. A bias is the same number in both scores, so it adds only the rounding of one addition.
//
// A candidate that was screened out has a screened score of at most that of the last screened candidate. If the k-th
// rescored candidate exceeds this score by more than the bound, no such candidate can enter the list or tie with it.
#include <limits>

#include "base/check.hpp"
#include "core/bf16.cuh"
#include "core/shadow.hpp"
#include "device/launch.cuh"
#include "top_k/select.cuh"
#include "top_k/top_k_score.cuh"

namespace concerto::cuda {
namespace {

constexpr unsigned kBlock = 128;
constexpr unsigned kGroup = 8;  ///< The number of lanes that share a candidate.
constexpr unsigned kGroups = kBlock / kGroup;
static_assert(kLeastScreened % kGroups == 0, "all lanes of a warp take part in every shuffle");

constexpr double kSumErrorPerTerm = 0x1p-21;
/// A relative margin for the remaining rounding errors: those of applying a bias or two scales to the bf16 score and to
/// the exact score, and those of storing norms as floats.
constexpr double kRelativeSlack = 0x1p-20;
/// This value times the square root of the number of factors is added to every norm. It covers inputs and products that
/// underflow or are flushed to zero.
constexpr double kUnderflowNorm = 0x1p-62;
/// Products of norms below this cannot overflow in fp32.
constexpr double kLargestProduct = 0x1p126;

/// Upper bounds of |v| and |v - v'| for a row v with the bf16 copy v'.
struct RowNorms {
  double length;
  double error;
};

__device__ __forceinline__ RowNorms compute_row_norms(const RoundedRows& table, std::uint64_t row) {
  const auto* exact = reinterpret_cast<const float2*>(table.exact + row * table.stride);
  const auto* rounded = reinterpret_cast<const std::uint32_t*>(table.rounded + row * table.stride);
  double squares = 0.0;
  double errors = 0.0;
#pragma unroll 2
  for (std::uint32_t pair = 0; pair < table.stride / 2; ++pair) {
    const float2 values = exact[pair];
    const double low = values.x;
    const double high = values.y;
    const double low_error = low - bf16_low(rounded[pair]);
    const double high_error = high - bf16_high(rounded[pair]);
    squares += low * low + high * high;
    errors += low_error * low_error + high_error * high_error;
  }
  const double underflow = kUnderflowNorm * sqrtf(static_cast<float>(table.stride));
  return {sqrt(squares) + underflow, sqrt(errors) + underflow};
}

/// Atomically raises `*largest`, the bit pattern of a float, to at least `value`. The bit patterns of non-negative
/// floats are ordered like their values, with NaN above infinity.
__device__ __forceinline__ void atomic_max_float(std::uint32_t* largest, double value) {
  atomicMax(largest, __float_as_uint(static_cast<float>(value)) & 0x7fffffffU);
}

/// Computes the largest norms over all candidates, with one thread per candidate.
__global__ void find_largest_norms(RoundedRows candidates, RowIndex count, const float* scales, LargestNorms* largest) {
  const std::uint64_t row = std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x;
  if (row >= count) return;
  const RowNorms norms = compute_row_norms(candidates, row);
  const double scale = scales == nullptr ? 1.0 : scales[row];
  atomic_max_float(&largest->length, norms.length);
  atomic_max_float(&largest->scaled_length, norms.length * scale);
  atomic_max_float(&largest->scaled_error, norms.error * scale);
}

__device__ __forceinline__ float exact_score(const RankBatch& a, RowIndex candidate, float product) {
  if (a.scales != nullptr) return score_of<Terms::kScales>(product, a.scales[candidate], a.query_scales[blockIdx.x]);
  return score_of<Terms::kShifts>(product, a.shifts == nullptr ? 0.0F : a.shifts[candidate], 1.0F);
}

/// Rescores the screened candidates in fp32 and writes the best k. Uses one thread block per query, and `kGroup` lanes
/// per candidate.
__global__ void __launch_bounds__(kBlock) rescore_lists(RankBatch a, ScreenedLists screened) {
  auto* entries = reinterpret_cast<std::uint64_t*>(dynamic_shared());
  const std::uint32_t stride = screened.queries.stride;
  const float* query = screened.queries.exact + std::uint64_t{screened.query_rows[blockIdx.x]} * stride;
  const RowIndex* list = screened.lists + std::uint64_t{blockIdx.x} * screened.length;
  for (std::uint32_t i = threadIdx.x / kGroup; i < screened.length; i += kGroups) {
    const RowIndex candidate = list[i];
    float product = 0.0F;
    if (candidate != kNoRow) {
      const float* row = screened.candidates.exact + std::uint64_t{candidate} * stride;
#pragma unroll 2
      for (std::uint32_t column = 4 * (threadIdx.x % kGroup); column < stride; column += 4 * kGroup) {
        const float4 x = *reinterpret_cast<const float4*>(query + column);
        const float4 y = *reinterpret_cast<const float4*>(row + column);
        product += x.x * y.x + x.y * y.y + (x.z * y.z + x.w * y.w);
      }
    }
#pragma unroll
    for (unsigned distance = kGroup / 2; distance > 0; distance /= 2) {
      product += __shfl_xor_sync(0xffffffffU, product, distance);
    }
    if (threadIdx.x % kGroup != 0) continue;
    entries[i] = candidate == kNoRow ? 0
                                     : entry_of(score_key(exact_score(a, candidate, product)),
                                                a.places == nullptr ? candidate : a.places[candidate]);
  }
  __syncthreads();
  sort_best_first(entries, screened.length);
  for (std::uint32_t i = threadIdx.x; i < a.k; i += kBlock) {
    RowIndex candidate = kNoRow;
    float score = -std::numeric_limits<float>::infinity();
    if (entries[i] != 0) {
      const std::uint32_t place = entry_place(entries[i]);
      candidate = a.rows_by_place == nullptr ? place : a.rows_by_place[place];
      score = key_score(entry_key(entries[i]));
    }
    a.out_candidates[std::uint64_t{blockIdx.x} * a.k + i] = candidate;
    a.out_scores[std::uint64_t{blockIdx.x} * a.k + i] = score;
  }
}

/// Sets the first score of a list to NaN if the error bound cannot prove that the list is exact. Uses one thread per
/// query. Comparisons with NaN are false, so non-finite factors also leave a list unproven.
__global__ void mark_unproven_lists(RankBatch a, ScreenedLists screened) {
  const std::uint64_t query = std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x;
  if (query >= a.queries) return;
  const std::uint64_t last = (query + 1) * screened.length - 1;
  if (screened.lists[last] == kNoRow) return;  // Nothing was screened out.
  const RowNorms x = compute_row_norms(screened.queries, screened.query_rows[query]);
  const double length = __uint_as_float(screened.largest->scaled_length);
  const double error = __uint_as_float(screened.largest->scaled_error);
  const double rounded_length = x.length + x.error;
  const double of_inputs = x.error * length + rounded_length * error;
  const double of_sums = kSumErrorPerTerm * screened.queries.stride * rounded_length * (length + error);
  const double bound = (of_inputs + of_sums) * (a.scales == nullptr ? 1.0 : a.query_scales[query]);
  const double cutoff = screened.scores[last];
  const double best_outside = cutoff + bound + kRelativeSlack * (fabs(cutoff) + bound);
  const bool can_overflow = !(rounded_length * __uint_as_float(screened.largest->length) < kLargestProduct);
  float* scores = a.out_scores + query * a.k;
  if (can_overflow || !(scores[a.k - 1] > best_outside)) scores[0] = __uint_as_float(0x7fffffffU);
}

}  // namespace

void measure_candidates(const Stream& stream, const RoundedRows& candidates, RowIndex count, const float* scales,
                        LargestNorms* largest) {
  fill_zero(stream, largest, sizeof(LargestNorms));
  launch(stream, "find_largest_norms", find_largest_norms, {.grid_x = blocks_for(count, kBlock), .block = kBlock},
         candidates, count, scales, largest);
}

void rescore(const Stream& stream, const RankBatch& batch, const ScreenedLists& screened) {
  CONCERTO_CHECK(batch.k < screened.length && screened.length % kLeastScreened == 0, "an invalid screened length");
  launch(stream, "rescore_lists", rescore_lists,
         {.grid_x = batch.queries, .block = kBlock, .shared_bytes = screened.length * sizeof(std::uint64_t)}, batch,
         screened);
  launch(stream, "mark_unproven_lists", mark_unproven_lists,
         {.grid_x = blocks_for(batch.queries, kBlock), .block = kBlock}, batch, screened);
}

}  // namespace concerto::cuda
