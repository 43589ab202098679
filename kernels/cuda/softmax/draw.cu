// Samples the negatives for the softmax loss (see `NegativeDraw`), and renumbers them for another table.
//
// One kernel computes the affinities of all candidates to all anchors, and another samples from them. The running sum
// of the probabilities is a fixed-point number with 32 fractional bits. It is therefore exact however the threads
// divide the pool, and its integer part is the position of the next drawn row in the sample.
#include <algorithm>
#include <bit>
#include <vector>

#include "core/shadow.hpp"
#include "device/launch.cuh"
#include "softmax/anchors.hpp"
#include "softmax/sample_search.cuh"
#include "softmax/score_tile.cuh"

namespace concerto::cuda {
namespace {

constexpr unsigned kSampleBlock = 256;

struct DrawArguments {
  const float* fixed = nullptr;
  std::uint32_t rank = 0;
  std::uint32_t stride = 0;
  Side fixed_side = Side::kItems;
  float temperature = 0.0F;
  const RowIndex* pool = nullptr;
  const float* pool_weights = nullptr;
  std::uint32_t pool_size = 0;
  const float* anchors = nullptr;
  const float* offsets = nullptr;
  std::uint32_t anchor_count = 0;
  std::uint32_t negatives = 0;
  float* masses = nullptr;      ///< The mass of each candidate (m_j in `NegativeDraw`).
  float* affinities = nullptr;  ///< The affinities (a_j in `NegativeDraw`), indexed by anchor and then by candidate.
  std::uint32_t capacity = 0;
  std::uint32_t* lengths = nullptr;
  RowIndex* rows = nullptr;
  float* weights = nullptr;
};

/// Computes the masses and affinities that `NegativeDraw` defines. Each thread block handles one tile of candidates and
/// one tile of anchors.
__global__ void __launch_bounds__(kScoreTileBlock) weigh_candidates(DrawArguments a) {
  auto& tile = *reinterpret_cast<ScoreTile*>(dynamic_shared());
  const std::uint32_t first = blockIdx.x * kSoftmaxTile;
  const std::uint32_t first_anchor = blockIdx.y * kSoftmaxTile;
  const auto candidate = [&](std::uint32_t j) { return a.fixed + std::uint64_t{a.pool[j]} * a.stride; };
  const std::uint32_t loaded = first_anchor + row_to_load();
  float cosines[4][4] = {};
  score_tile(tile, first + row_to_load() < a.pool_size ? candidate(first + row_to_load()) : nullptr,
             loaded < a.anchor_count ? a.anchors + std::uint64_t{loaded} * a.stride : nullptr, a.stride, cosines);
  const float sharpness = kProposalSharpness / a.temperature;
#pragma unroll
  for (unsigned k = 0; k < 4; ++k) {
    const std::uint32_t j = first + first_left_row() + k;
    if (j >= a.pool_size) continue;
    const float prior = logf(a.pool_weights[j]) + log_prior(a.fixed_side, candidate(j)[a.rank - 1], a.temperature);
    if (first_anchor + first_right_row() == 0) a.masses[j] = expf(fminf(prior, kLargestExponent));
#pragma unroll
    for (unsigned i = 0; i < 4; ++i) {
      const std::uint64_t anchor = first_anchor + first_right_row() + i;
      if (anchor >= a.anchor_count) continue;
      a.affinities[anchor * a.pool_size + j] = expf(fminf(prior + sharpness * cosines[i][k], kLargestExponent));
    }
  }
}

/// Returns the sum of `value` over the first `threads` threads of the block, added in thread order.
template <class Number>
__device__ __forceinline__ Number sum_of_threads(Number value, unsigned threads) {
  auto* values = reinterpret_cast<Number*>(dynamic_shared());
  __syncthreads();
  values[threadIdx.x] = value;
  __syncthreads();
  Number sum = 0;
  for (unsigned t = 0; t < threads; ++t) sum += values[t];
  return sum;
}

/// Returns the factor that scales the `size` values so that they add up to `wanted`.
__device__ __forceinline__ float normalizing_scale(float wanted, const float* values, std::uint32_t size) {
  float sum = 0.0F;
  for (std::uint32_t j = threadIdx.x; j < size; j += kSampleBlock) sum += values[j];
  return wanted / fmaxf(sum_of_threads(sum, kSampleBlock), 1e-30F);
}

__device__ __forceinline__ std::uint64_t fixed_point(float probability) {
  return static_cast<std::uint64_t>(probability * 0x1p32F);
}

/// Draws the sample of one anchor per thread block. Each thread handles a consecutive range of candidates.
__global__ void __launch_bounds__(kSampleBlock) sample_candidates(DrawArguments a) {
  const std::uint64_t anchor = blockIdx.x;
  const float* affinities = a.affinities + anchor * a.pool_size;
  const auto negatives = static_cast<float>(a.negatives);
  const float of_affinity = normalizing_scale(negatives * (1.0F - kProposalFloor), affinities, a.pool_size);
  const float of_mass = normalizing_scale(negatives * kProposalFloor, a.masses, a.pool_size);
  const auto probability = [&](std::uint32_t j) {
    return a.pool_size <= a.negatives ? 1.0F : fminf(1.0F, fmaf(of_affinity, affinities[j], of_mass * a.masses[j]));
  };
  const auto begin = static_cast<std::uint32_t>(std::uint64_t{a.pool_size} * threadIdx.x / kSampleBlock);
  const auto end = static_cast<std::uint32_t>(std::uint64_t{a.pool_size} * (threadIdx.x + 1) / kSampleBlock);
  std::uint64_t own = 0;
  for (std::uint32_t j = begin; j < end; ++j) own += fixed_point(probability(j));
  std::uint64_t running = fixed_point(a.offsets[anchor]) + sum_of_threads(own, threadIdx.x);
  const auto longest = std::uint64_t{a.negatives < a.pool_size ? a.negatives + 1 : a.pool_size};
  for (std::uint32_t j = begin; j < end; ++j) {
    const std::uint64_t place = running >> 32U;
    const float p = probability(j);
    running += fixed_point(p);
    if (running >> 32U == place || place >= longest) continue;
    a.rows[anchor * a.capacity + place] = a.pool[j];
    a.weights[anchor * a.capacity + place] = a.pool_weights[j] / p;
  }
  if (threadIdx.x + 1 == kSampleBlock)
    a.lengths[anchor] = static_cast<std::uint32_t>(running >> 32U < longest ? running >> 32U : longest);
}

struct RowMove {
  RowIndex from = 0;
  RowIndex to = 0;
};

struct RenumberArguments {
  const RowMove* moves = nullptr;  ///< In ascending order of their new rows.
  std::uint32_t move_count = 0;
  std::uint32_t capacity = 0;
  const std::uint32_t* lengths = nullptr;
  const RowIndex* rows = nullptr;
  const float* weights = nullptr;
  std::uint32_t* new_lengths = nullptr;
  RowIndex* new_rows = nullptr;
  float* new_weights = nullptr;
};

/// Renumbers the sample of one anchor per thread block. Each thread looks up a consecutive range of the moves in the
/// sample, so the result is in ascending order without sorting.
__global__ void __launch_bounds__(kSampleBlock) renumber_samples(RenumberArguments a) {
  const std::uint64_t first = std::uint64_t{blockIdx.x} * a.capacity;
  const std::uint32_t length = a.lengths[blockIdx.x];
  const auto begin = static_cast<std::uint32_t>(std::uint64_t{a.move_count} * threadIdx.x / kSampleBlock);
  const auto end = static_cast<std::uint32_t>(std::uint64_t{a.move_count} * (threadIdx.x + 1) / kSampleBlock);
  std::uint32_t own = 0;
  for (std::uint32_t j = begin; j < end; ++j)
    own += find_in_sample(a.rows + first, length, a.moves[j].from) < length ? 1 : 0;
  std::uint32_t next = sum_of_threads(own, threadIdx.x);
  for (std::uint32_t j = begin; j < end; ++j) {
    const std::uint32_t place = find_in_sample(a.rows + first, length, a.moves[j].from);
    if (place == length) continue;
    a.new_rows[first + next] = a.moves[j].to;
    a.new_weights[first + next++] = a.weights[first + place];
  }
  if (threadIdx.x + 1 == kSampleBlock) a.new_lengths[blockIdx.x] = next;
}

/// Allocates a device array of `size` elements, and queues the upload of `values` into it. Waits only if all staging
/// buffers are in use.
template <class T>
DeviceArray<T> upload_array_async(MemoryPool& pool, const Stream& stream, Uploads& uploads, std::span<const T> values,
                                  std::size_t size) {
  DeviceArray<T> array(pool, size, kNegativesName);
  uploads.copy(stream, array.data(), values.data(), values.size_bytes());
  return array;
}

}  // namespace

std::unique_ptr<Buffer> CudaBackend::draw_negatives(const NegativeDraw& draw) {
  const auto& fixed = buffer_as<TableBuffer>(draw.fixed);
  CONCERTO_CHECK(draw.pool.size() == draw.pool_weights.size() && draw.clustered.size() >= draw.offsets.size() &&
                     (draw.pool.empty() || draw.pool.back() < fixed.shape.rows),
                 "the arrays of a draw differ in size");
  const auto anchors = static_cast<std::uint32_t>(draw.offsets.size());
  const auto size = static_cast<std::uint32_t>(draw.pool.size());
  auto negatives =
      std::make_unique<NegativesBuffer>(pool_, anchors, fixed.shape, draw.negatives < size ? draw.negatives + 1 : size);
  place_anchors(pool_, stream_, fixed,
                upload_array_async(pool_, stream_, uploads_, draw.clustered, draw.clustered.size()), *negatives);
  // The number of candidates varies from draw to draw. Rounding it up lets the memory pool reuse these arrays.
  const std::size_t room = std::bit_ceil(draw.pool.size());
  const auto candidates = upload_array_async(pool_, stream_, uploads_, draw.pool, room);
  const auto candidate_weights = upload_array_async(pool_, stream_, uploads_, draw.pool_weights, room);
  const auto offsets = upload_array_async(pool_, stream_, uploads_, draw.offsets, anchors);
  DeviceArray<float> masses(pool_, room, kNegativesName);
  DeviceArray<float> affinities(pool_, room * anchors, kNegativesName);
  const DrawArguments a{.fixed = fixed.master.data(),
                        .rank = fixed.shape.rank,
                        .stride = static_cast<std::uint32_t>(fixed.stride),
                        .fixed_side = draw.fixed_side,
                        .temperature = draw.temperature,
                        .pool = candidates.data(),
                        .pool_weights = candidate_weights.data(),
                        .pool_size = size,
                        .anchors = negatives->anchors.data(),
                        .offsets = offsets.data(),
                        .anchor_count = anchors,
                        .negatives = draw.negatives,
                        .masses = masses.data(),
                        .affinities = affinities.data(),
                        .capacity = negatives->capacity,
                        .lengths = negatives->lengths.data(),
                        .rows = negatives->rows.data(),
                        .weights = negatives->weights.data()};
  if (size > 0) {
    launch(stream_, "weigh_candidates", weigh_candidates,
           {blocks_for(size, kSoftmaxTile), blocks_for(anchors, kSoftmaxTile), kScoreTileBlock, sizeof(ScoreTile)}, a);
  }
  launch(stream_, "sample_candidates", sample_candidates,
         {.grid_x = anchors, .block = kSampleBlock, .shared_bytes = kSampleBlock * sizeof(std::uint64_t)}, a);
  return negatives;
}

std::unique_ptr<Buffer> CudaBackend::renumber_negatives(const Buffer& buffer, std::span<const RowIndex> places,
                                                        RowIndex rows) {
  const auto& given = buffer_as<NegativesBuffer>(&buffer);
  std::vector<RowMove> moves;
  for (RowIndex row = 0; row < places.size(); ++row) {
    if (places[row] != kNoRow) moves.push_back({row, places[row]});
  }
  std::stable_sort(moves.begin(), moves.end(), [](RowMove one, RowMove other) { return one.to < other.to; });
  CONCERTO_CHECK(moves.empty() || moves.back().to < rows, "a negative's place is outside the table");
  const auto uploaded = upload_array_async<RowMove>(pool_, stream_, uploads_, moves, std::bit_ceil(places.size()));
  auto negatives = std::make_unique<NegativesBuffer>(pool_, given.anchor_count,
                                                     TableShape{rows, given.fixed.rank, false}, given.capacity);
  copy_on_device(stream_, negatives->anchors.data(), given.anchors.data(), given.anchors.bytes());
  launch(stream_, "renumber_samples", renumber_samples,
         {.grid_x = given.anchor_count, .block = kSampleBlock, .shared_bytes = kSampleBlock * sizeof(std::uint32_t)},
         RenumberArguments{uploaded.data(), static_cast<std::uint32_t>(moves.size()), given.capacity,
                           given.lengths.data(), given.rows.data(), given.weights.data(), negatives->lengths.data(),
                           negatives->rows.data(), negatives->weights.data()});
  return negatives;
}

}  // namespace concerto::cuda
