// The last stage of a softmax step. A warp combines the sums over a row's positives and negatives, and updates the row
// as `move_row` does.
//
// Each lane reads and writes every 32nd factor, so a row can be updated in place.
#include "core/shadow.hpp"
#include "device/launch.cuh"
#include "softmax/batch.hpp"
#include "softmax/lane_sum.cuh"

namespace concerto::cuda {
namespace {

constexpr unsigned kMoveBlock = 128;

struct RowGradientSums {
  const float* force = nullptr;  ///< The force defined at `SoftmaxStep`. Its last factor is not used.
  float weight = 0.0F;
  float mass = 0.0F;
};

__device__ __forceinline__ float direction_product(const float* a, const float* b, std::uint32_t rank) {
  float sum = 0.0F;
  for (std::uint32_t c = threadIdx.x % 32; c + 1 < rank; c += 32) sum += a[c] * b[c];
  return lane_sum(sum);
}

/// A device version of `last_factor`, which kernels cannot call.
__device__ __forceinline__ float new_last_factor(const SoftmaxTerms& terms, const RowGradientSums& f) {
  if (terms.side == Side::kItems) return terms.popularity * terms.temperature * logf(f.weight);
  return factor_of_normalizer(f.mass > 0.0F ? logf(f.mass) - logf(f.weight) : kLargestNormalizer);
}

/// Writes the updated row to `moved`, which may equal `row`, and its bf16 copy to `shadow` unless that is null.
__device__ __forceinline__ void apply_force_to_row(const SoftmaxTerms& terms, const RowGradientSums& f,
                                                   const float* row, bool is_zero, std::uint32_t rank, float* moved,
                                                   std::uint16_t* shadow) {
  const bool has_weight = f.weight > kLeastRowWeight;
  const float step = is_zero ? 1.0F / f.weight : terms.rate * force_scale(terms, f.weight, f.mass);
  const float kept = 1.0F - step * direction_product(f.force, row, rank);
  for (std::uint32_t c = threadIdx.x % 32; c + 1 < rank; c += 32)
    moved[c] = has_weight ? kept * row[c] + step * f.force[c] : 0.0F;
  const float squared = direction_product(moved, moved, rank);
  const float inverse = squared > 0.0F ? rsqrtf(squared) : 0.0F;
  const float last = has_weight ? new_last_factor(terms, f) : 0.0F;
  for (std::uint32_t c = threadIdx.x % 32; c < rank; c += 32) {
    const float value = c + 1 < rank ? inverse * moved[c] : last;
    moved[c] = value;
    if (shadow != nullptr) shadow[c] = bf16_bits(value);
  }
}

/// Computes each row's force (its descent direction, see `SoftmaxStep`) and writes it to `b.sums`. If `b.sums` is null,
/// updates the row instead, using the row's part of `b.pushes` to hold the force.
__global__ void __launch_bounds__(kMoveBlock) apply_row_forces(SoftmaxBatch b) {
  const std::uint64_t k = (blockIdx.x * kMoveBlock + threadIdx.x) / 32;
  if (k >= b.row_count) return;
  const GiantRow row = b.rows[k];
  const float* pulls = b.pulls + std::uint64_t{row.first_segment - b.first_segment} * b.stride;
  const auto pull = [&](std::uint32_t c) {
    float sum = 0.0F;
    for (std::uint32_t s = 0; s < row.segments; ++s) sum += pulls[s * b.stride + c];
    return sum;
  };
  const std::uint64_t at = std::uint64_t{row.row} * b.stride;
  float* push = b.pushes + k * b.stride;
  float* force = b.sums != nullptr ? b.sums + k * softmax_sum_floats(b.rank) : push;
  const RowGradientSums f{force, pull(b.rank - 1), push[b.rank - 1]};
  const bool is_zero = direction_product(b.target + at, b.target + at, b.rank) == 0.0F;
  const float scale = push_scale(b.terms, is_zero, f.weight, f.mass);
  for (std::uint32_t c = threadIdx.x % 32; c + 1 < b.rank; c += 32) force[c] = pull(c) - scale * push[c];
  if (b.sums == nullptr) {
    apply_force_to_row(b.terms, f, b.target + at, is_zero, b.rank, b.target + at,
                       b.target_shadow != nullptr ? b.target_shadow + at : nullptr);
  } else if (threadIdx.x % 32 == 0) {
    force[b.rank - 1] = f.weight;
    force[b.rank] = f.mass;
  }
}

__global__ void __launch_bounds__(kMoveBlock)
    move_summed_rows(SoftmaxTerms terms, const float* rows, std::uint32_t count, std::uint32_t rank,
                     std::uint32_t stride, const float* sums, float* results) {
  const std::uint64_t k = (std::uint64_t{blockIdx.x} * kMoveBlock + threadIdx.x) / 32;
  if (k >= count) return;
  const float* row = rows + k * stride;
  const float* force = sums + k * softmax_sum_floats(rank);
  apply_force_to_row(terms, {force, force[rank - 1], force[rank]}, row, direction_product(row, row, rank) == 0.0F, rank,
                     results + k * rank, nullptr);
}

}  // namespace

void apply_gradients(const Stream& stream, const SoftmaxBatch& batch) {
  launch(stream, "apply_row_forces", apply_row_forces,
         {.grid_x = blocks_for(batch.row_count, kMoveBlock / 32), .block = kMoveBlock}, batch);
}

void update_rows_from_sums(const Stream& stream, const SoftmaxTerms& terms, const TableBuffer& table, RowRange rows,
                           const float* sums, float* results) {
  if (rows.size() == 0) return;
  launch(stream, "move_summed_rows", move_summed_rows,
         {.grid_x = blocks_for(rows.size(), kMoveBlock / 32), .block = kMoveBlock}, terms,
         table.master.data() + rows.begin * table.stride, rows.size(), table.shape.rank, table.stride, sums, results);
}

}  // namespace concerto::cuda
