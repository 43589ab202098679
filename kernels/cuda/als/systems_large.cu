// Row systems beyond widest_system() on their way to and from host memory, by the matrices of als_large_cholesky.cu.
//
// Conjugate gradient, which knows the entries elsewhere and never forms a matrix at these ranks, has nothing else here:
// it multiplies with the formed one, a block a row.
#include <algorithm>

#include "als/large/large_batches.hpp"
#include "als/large/large_sums.cuh"
#include "als/rows/conjugate_gradient.cuh"
#include "als/systems.cuh"
#include "device/launch.cuh"

namespace concerto::cuda {
namespace {

constexpr unsigned kBlock = 256;
constexpr unsigned kSolveBlock = 512;
constexpr std::size_t kReductionFloats = 32;
constexpr std::size_t kMatrixBytes = std::size_t{512} << 20;

/// Grid: rows of the batch x bands of `band` rows of their matrices.
__global__ void pack_large_systems(LargeRows a, LargeMatrices m, RowIndex first_row, unsigned band, float* systems) {
  const LargeRow row = a.rows[blockIdx.x];
  const SystemLayout layout{a.rank, a.objective.biases};
  float* out = systems + (row.row - first_row) * layout.floats();
  const float* matrix = m.of(blockIdx.x);
  const unsigned end = min(a.rank, (blockIdx.y + 1) * band);
  for (unsigned r = blockIdx.y * band + threadIdx.x / 32; r < end; r += blockDim.x / 32) {
    for (unsigned c = threadIdx.x % 32; c <= r; c += 32) out[upper_place(a.rank, c, r)] = matrix[r * m.padded + c];
  }
  if (blockIdx.y != 0) return;
  const unsigned parts = layout.biases ? 2 : 1;
  for (unsigned c = threadIdx.x; c < a.rank; c += blockDim.x) {
    out[layout.right() + c] = total_at(a, row, parts, 0, c);
    if (layout.biases) out[layout.bias_sum() + c] = total_at(a, row, parts, 1, c);
  }
  const float residual_sum = residual_total(a, row, reinterpret_cast<float*>(dynamic_shared()));
  if (threadIdx.x == 0 && layout.biases) out[layout.residual()] = residual_sum;
}

/// Whole matrices, finished, with their right sides. Grid as above, but over all `padded` rows.
__global__ void finish_large_systems(LargeRows a, LargeMatrices m, RowIndex first_row, unsigned band,
                                     const float* systems) {
  const RowIndex row = a.rows[blockIdx.x].row;
  const SystemLayout layout{a.rank, a.bias_divisors != nullptr};
  const float* system = systems + (row - first_row) * layout.floats();
  const float* sum = system + layout.bias_sum();  // read only with biases
  const float inverse = layout.biases ? 1.0F / a.bias_divisors[row] : 0.0F;
  float* matrix = m.of(blockIdx.x);
  for (unsigned r = blockIdx.y * band + threadIdx.x / 32; r < (blockIdx.y + 1) * band; r += blockDim.x / 32) {
    for (unsigned c = threadIdx.x % 32; c < m.padded; c += 32) {
      float value = 0.0F;
      if (r < a.rank && c < a.rank) {
        value = system[upper_place(a.rank, min(r, c), max(r, c))];
        if (a.gram != nullptr) value += a.base * a.gram[r * a.stride + c];
        if (layout.biases) value -= sum[r] * inverse * sum[c];
        if (r == c) value += a.penalties[row];
      }
      matrix[r * m.padded + c] = value;
    }
  }
  if (blockIdx.y != 0) return;
  const float residual_sum = layout.biases ? system[layout.residual()] : 0.0F;
  for (std::uint64_t c = threadIdx.x; c < m.padded; c += blockDim.x) {
    float right = c < a.rank ? system[layout.right() + c] : 0.0F;
    if (layout.biases && c < a.rank) right -= sum[c] * residual_sum * inverse;
    m.right[blockIdx.x * m.padded + c] = right;
    if (layout.biases && c < a.stride) a.sums[blockIdx.x * a.stride + c] = c < a.rank ? sum[c] : 0.0F;
  }
  if (threadIdx.x == 0) a.states[blockIdx.x].residual_sum = residual_sum;
}

/// From the present x. Shared memory: four vectors and room for reductions.
__global__ void __launch_bounds__(kSolveBlock) solve_formed_by_cg(LargeRows a, LargeMatrices m, CgArguments cg) {
  auto* x = reinterpret_cast<float*>(dynamic_shared());
  float* residual = x + a.rank;
  float* direction = residual + a.rank;
  float* image = direction + a.rank;
  float* scratch = image + a.rank;
  const float* matrix = m.of(blockIdx.x);
  float* present = a.x + blockIdx.x * a.stride;
  for (unsigned c = threadIdx.x; c < a.rank; c += blockDim.x) x[c] = present[c];
  __syncthreads();
  const auto apply = [&](const float* p, float* out) {
    for (unsigned c = threadIdx.x; c < a.rank; c += blockDim.x) {
      float sum = 0.0F;
#pragma unroll 8
      for (unsigned r = 0; r < a.rank; ++r) sum += matrix[r * m.padded + c] * p[r];
      out[c] = sum;
    }
    __syncthreads();
  };
  solve_by_cg(apply, m.right + blockIdx.x * m.padded, a.rank, cg, a.rows[blockIdx.x].row, x, residual, direction, image,
              scratch);
  for (unsigned c = threadIdx.x; c < a.rank; c += blockDim.x) present[c] = x[c];
}

constexpr unsigned kBand = 64;  // of which `padded` is a multiple

unsigned bands(std::uint64_t padded) {
  return static_cast<unsigned>(padded / kBand);
}

}  // namespace

std::uint32_t large_systems_at_a_time(std::uint32_t rank) noexcept {
  return static_cast<std::uint32_t>(std::max<std::size_t>(1, kMatrixBytes / LargeCholesky::matrix_bytes(rank)));
}

void sum_large_systems(MemoryPool& pool, const Stream& stream, const RatingsBuffer& ratings, const TableBuffer& fixed,
                       const Objective& objective, RowRange rows, float* systems) {
  LargeRows a = large_entries(ratings, fixed, objective);
  fill_zero(stream, systems, rows.size() * SystemLayout{a.rank, objective.biases}.floats() * sizeof(float));
  const LargePlan plan =
      plan_large_rows(ratings.host_offsets, {}, rows, {rows.size(), std::max(rows.size(), kMostPieces)});
  if (plan.batches.empty()) return;
  const BatchMemory memory(pool, stream, plan, a);
  LargeCholesky matrices(pool, stream, a.rank, plan.most_rows);
  for (const LargeBatch& which : plan.batches) {
    const LargeRows batch = memory.batch(which);
    matrices.sum(batch);
    launch(stream, "pack_large_systems", pack_large_systems,
           {.grid_x = batch.row_count,
            .grid_y = bands(matrices.matrices().padded),
            .block = kBlock,
            .shared_bytes = kReductionFloats * sizeof(float)},
           batch, matrices.matrices(), rows.begin, kBand, systems);
  }
}

void solve_large_systems(MemoryPool& pool, const Stream& stream, const SystemArguments& arguments,
                         std::span<const EntryIndex> counts, RowRange rows, const float* systems) {
  LargePlan plan;
  for (RowIndex r = rows.begin; r < rows.end; ++r) {
    if (counts[r] > 0) plan.rows.push_back({r, 0, 0});
  }
  if (plan.rows.empty()) return;
  plan.most_rows = static_cast<std::uint32_t>(plan.rows.size());
  plan.batches.push_back({.rows = plan.most_rows});
  LargeRows a;
  a.objective = arguments.objective;
  a.gram = arguments.gram;
  a.base = arguments.base;
  a.penalties = arguments.penalties;
  a.bias_divisors = arguments.bias_divisors;
  a.target = arguments.target;
  a.target_shadow = arguments.target_shadow;
  a.target_biases = arguments.target_biases;
  a.failed_row = arguments.failed_row;
  a.momentum = arguments.momentum;
  a.rank = arguments.width;
  a.stride = arguments.target_stride;
  const BatchMemory memory(pool, stream, plan, a);
  const LargeRows batch = memory.batch(plan.batches.front());
  LargeCholesky matrices(pool, stream, a.rank, plan.most_rows);
  const LargeMatrices formed = matrices.matrices();
  launch(stream, "finish_large_systems", finish_large_systems,
         {.grid_x = batch.row_count, .grid_y = bands(formed.padded), .block = kBlock}, batch, formed, rows.begin, kBand,
         systems);
  if (arguments.by_cholesky) return matrices.solve_matrices(batch);
  load_large_rows(stream, batch);
  launch(stream, "solve_formed_by_cg", solve_formed_by_cg,
         {.grid_x = batch.row_count,
          .block = kSolveBlock,
          .shared_bytes = (4 * a.rank + kReductionFloats) * sizeof(float)},
         batch, formed, arguments.cg);
  write_large_rows(stream, batch);
}

}  // namespace concerto::cuda
