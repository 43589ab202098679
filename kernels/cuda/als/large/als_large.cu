// ALS steps of large ranks: the step as a plan of batches, and conjugate gradient in lockstep over a batch.
//
// CG never forms a row's matrix. One step of all rows of a batch is a dense product of their directions with Y^T Y
// (where there is a dense part), the sums over their entries (large_rows.cu), and a block a row that puts the parts
// together and updates the row's vectors. Sources and stopping rules as in kernels/reference/als.cpp. A preconditioner
// takes another dense product.
#include <algorithm>

#include "concerto/base/error.hpp"

#include "als/large/als_large.hpp"
#include "als/large/large_batches.hpp"
#include "als/large/large_sums.cuh"
#include "als/rows/cg_stopping.cuh"
#include "als/rows/failed_row.hpp"
#include "als/rows/row_windows.hpp"
#include "core/preconditioner.hpp"
#include "core/row_terms.hpp"
#include "device/launch.cuh"

namespace concerto::cuda {
namespace {

constexpr unsigned kBlock = 256;
constexpr std::size_t kReductionBytes = 32 * sizeof(float);

/// The vectors of CG beside x, at slot * stride.
struct CgVectors {
  float* residual = nullptr;
  float* direction = nullptr;
  float* image = nullptr;
  const float* dense_product = nullptr;  ///< Y^T Y times what the image is of; null where base is 0
  RowIndex window_begin = 0;             ///< dense_product goes by rows, from this one on
};

/// Puts each slot's vector at the place that its row has in the window.
__global__ void place_in_window(LargeRows a, const float* vectors, RowIndex window_begin, float* window) {
  float* to = window + (a.rows[blockIdx.x].row - window_begin) * a.stride;
  for (std::uint64_t c = threadIdx.x; c < a.stride; c += blockDim.x) to[c] = vectors[blockIdx.x * a.stride + c];
}

/// Component c of A v without the bias's term, from the sums of `parts` parts, image first.
__device__ __forceinline__ float image_at(const LargeRows& a, const CgVectors& cg, const LargeRow& row, unsigned parts,
                                          float penalty, const float* v, std::uint64_t c) {
  float value = total_at(a, row, parts, 0, c) + penalty * v[c];
  if (cg.dense_product != nullptr) value += a.base * cg.dense_product[(row.row - cg.window_begin) * a.stride + c];
  return value;
}

/// From image, right side (and s) of the present x: the residual and the row's state, whose norm is that of the right
/// side until direct_rows.
__global__ void start_rows(LargeRows a, CgVectors cg) {
  auto* scratch = reinterpret_cast<float*>(dynamic_shared());
  const LargeRow row = a.rows[blockIdx.x];
  const bool is_biased = a.bias_divisors != nullptr;
  const unsigned parts = is_biased ? 3 : 2;
  const float penalty = a.penalties[row.row];
  const std::uint64_t base = blockIdx.x * a.stride;
  const float* x = a.x + base;
  const float residual_sum = residual_total(a, row, scratch);
  float share_of_x = 0.0F;
  float share_of_right = 0.0F;
  if (is_biased) {
    float product = 0.0F;
    for (std::uint64_t c = threadIdx.x; c < a.stride; c += blockDim.x) {
      const float s = total_at(a, row, parts, 2, c);
      a.sums[base + c] = s;
      product += s * x[c];
    }
    share_of_x = block_sum(product, scratch) / a.bias_divisors[row.row];
    share_of_right = residual_sum / a.bias_divisors[row.row];
  }
  float right_norm = 0.0F;
  for (std::uint64_t c = threadIdx.x; c < a.stride; c += blockDim.x) {
    const float s = is_biased ? a.sums[base + c] : 0.0F;
    const float right = total_at(a, row, parts, 1, c) - s * share_of_right;
    const float residual = right - (image_at(a, cg, row, parts, penalty, x, c) - s * share_of_x);
    cg.residual[base + c] = residual;
    right_norm += right * right;
  }
  right_norm = block_sum(right_norm, scratch);
  if (threadIdx.x == 0) a.states[blockIdx.x] = {right_norm, 0.0F, residual_sum, 1U};
}

/// Gives every active row its direction after `done` steps. With a preconditioner, the dense product is M^-1 r.
__global__ void direct_rows(LargeRows a, CgVectors cg, CgArguments method, std::uint32_t done) {
  auto* scratch = reinterpret_cast<float*>(dynamic_shared());
  const RowState state = a.states[blockIdx.x];
  if (state.is_active == 0) return;
  const RowIndex row = a.rows[blockIdx.x].row;
  const float* residual = cg.residual + blockIdx.x * a.stride;
  const float* z = method.inverse != nullptr ? cg.dense_product + (row - cg.window_begin) * a.stride : residual;
  float* direction = cg.direction + blockIdx.x * a.stride;
  float norm = 0.0F;
  for (std::uint64_t c = threadIdx.x; c < a.stride; c += blockDim.x) norm += residual[c] * z[c];
  norm = block_sum(norm, scratch);
  for (std::uint64_t c = threadIdx.x; c < a.stride; c += blockDim.x) {
    direction[c] = done == 0 ? z[c] : z[c] + norm / state.norm * direction[c];
  }
  const float floor = done == 0 ? cg_stop_threshold(state.norm, norm, method.tolerance) : state.floor;
  const bool goes_on = norm > floor && done < method.steps(row);
  if (threadIdx.x == 0) a.states[blockIdx.x] = {norm, floor, state.residual_sum, goes_on ? 1U : 0U};
}

/// One step of every active row, from the image of its direction.
__global__ void advance_rows(LargeRows a, CgVectors cg) {
  auto* scratch = reinterpret_cast<float*>(dynamic_shared());
  const RowState state = a.states[blockIdx.x];
  if (state.is_active == 0) return;
  const LargeRow row = a.rows[blockIdx.x];
  const float penalty = a.penalties[row.row];
  const std::uint64_t base = blockIdx.x * a.stride;
  const float* direction = cg.direction + base;
  float share = 0.0F;
  if (a.bias_divisors != nullptr) {
    float product = 0.0F;
    for (std::uint64_t c = threadIdx.x; c < a.stride; c += blockDim.x) product += a.sums[base + c] * direction[c];
    share = block_sum(product, scratch) / a.bias_divisors[row.row];
  }
  float curvature = 0.0F;
  for (std::uint64_t c = threadIdx.x; c < a.stride; c += blockDim.x) {
    float image = image_at(a, cg, row, 1, penalty, direction, c);
    if (a.bias_divisors != nullptr) image -= a.sums[base + c] * share;
    cg.image[base + c] = image;
    curvature += direction[c] * image;
  }
  curvature = block_sum(curvature, scratch);
  if (!(curvature > 0.0F)) {
    if (threadIdx.x == 0) a.states[blockIdx.x].is_active = 0;
    return;
  }
  const float length = state.norm / curvature;
  for (std::uint64_t c = threadIdx.x; c < a.stride; c += blockDim.x) {
    a.x[base + c] += length * direction[c];
    cg.residual[base + c] -= length * cg.image[base + c];
  }
}

void check_step(const SolveStep& step) {
  const auto& ratings = buffer_as<RatingsBuffer>(step.ratings);
  const auto& fixed = buffer_as<TableBuffer>(step.fixed);
  const auto& target = buffer_as<TableBuffer>(step.target);
  CONCERTO_CHECK(
      step.rows.begin <= step.rows.end && step.rows.end <= target.shape.rows && ratings.rows == target.shape.rows,
      "rows outside the table");
  CONCERTO_CHECK(ratings.column_count == fixed.shape.rows, "the ratings and the fixed side differ in size");
  CONCERTO_CHECK(fixed.shape.rank == target.shape.rank, "the two tables differ in rank");
  CONCERTO_CHECK(!step.objective.is_implicit() || buffer_as<GramBuffer>(step.gram).rank == fixed.shape.rank,
                 "the Gram matrix is of another rank");
  if (step.inner == InnerSolver::kCholesky && target.shape.rank > kMaxCholeskyRank) {
    throw Error(ErrorCode::kUnsupported,
                "cholesky is limited to rank " + std::to_string(kMaxCholeskyRank) +
                    R"(; set solver.inner = "cg" or solver.kind = "subspace")",
                "solver.inner");
  }
}

LargeRows describe(const SolveStep& step, const RowTerms& terms) {
  auto& target = buffer_as<TableBuffer>(step.target);
  LargeRows rows =
      large_entries(buffer_as<RatingsBuffer>(step.ratings), buffer_as<TableBuffer>(step.fixed), step.objective);
  rows.base = static_cast<float>(step.objective.base_weight());
  if (rows.base != 0.0F) rows.gram = buffer_as<GramBuffer>(step.gram).values.data();
  rows.penalties = terms.penalties.data();
  rows.bias_divisors = terms.bias_divisors.data();
  rows.target = target.master.data();
  rows.target_shadow = target.shadow.data();
  rows.target_biases = target.biases.data();
  rows.momentum = static_cast<float>(step.momentum);
  return rows;
}

/// Six vectors a row and up to three a piece; a third of the scratch for the rows, the rest for their pieces.
LargeLimits limits_of(const SolveStep& step, std::uint64_t stride, std::uint32_t rank, const LargeScratch& scratch) {
  const std::size_t vector = stride * sizeof(float);
  const auto at_least_one = [](std::size_t count) {
    return static_cast<std::uint32_t>(std::clamp<std::size_t>(count, 1, std::size_t{1} << 20));
  };
  LargeLimits limits{at_least_one(scratch.vector_bytes / 3 / (6 * vector)),
                     at_least_one(scratch.vector_bytes / 3 * 2 / (3 * vector))};
  if (step.inner == InnerSolver::kCholesky) {
    limits.rows = std::min(limits.rows, at_least_one(scratch.matrix_bytes / LargeCholesky::matrix_bytes(rank)));
  }
  limits.is_windowed = step.inner == InnerSolver::kCg && step.objective.base_weight() != 0.0;
  return limits;
}

void solve_by_cg(MemoryPool& pool, const Stream& stream, Dense& dense, const BatchMemory& memory, const LargeRows& rows,
                 const RowWindows& windows, const CgArguments& method) {
  constexpr const char* kWhat = "conjugate gradient vectors";
  const std::uint64_t stride = rows.stride;
  const std::size_t size = memory.plan().most_rows * stride;
  const std::size_t window_size = rows.gram != nullptr ? windows.window_of(0).size() * stride : 0;
  DeviceArray<float> residual(pool, size, kWhat);
  DeviceArray<float> direction(pool, size, kWhat);
  // An image lives within one kernel: between two, its memory holds the window that is multiplied.
  DeviceArray<float> image(pool, std::max(size, window_size), kWhat);
  DeviceArray<float> product(pool, window_size, kWhat);
  fill_zero(stream, image.data(), product.bytes());
  for (const LargeBatch& which : memory.plan().batches) {
    const LargeRows batch = memory.batch(which);
    const RowRange window = windows.window_of(memory.plan().rows[which.first_row].row);
    const CgVectors cg{residual.data(), direction.data(), image.data(), product.data(), window.begin};
    const LaunchShape shape{.grid_x = batch.row_count, .block = kBlock, .shared_bytes = kReductionBytes};
    const auto multiply = [&](const float* vectors, const float* matrix) {
      if (matrix == nullptr) return;
      launch(stream, "place_in_window", place_in_window, shape, batch, vectors, window.begin, image.data());
      dense.product(window.size(), stride, stride, {image.data(), Element::kFp32, stride},
                    {matrix, Element::kFp32, stride}, product.data(), stride);
    };
    load_large_rows(stream, batch);
    multiply(batch.x, batch.gram);
    sum_large_rows(stream, batch, kImage | kRight | (batch.bias_divisors != nullptr ? kSum : 0U), batch.x, false);
    launch(stream, "start_rows", start_rows, shape, batch, cg);
    for (std::uint32_t done = 0; done < method.most_steps; ++done) {
      multiply(residual.data(), method.inverse);
      launch(stream, "direct_rows", direct_rows, shape, batch, cg, method, done);
      multiply(direction.data(), batch.gram);
      sum_large_rows(stream, batch, kImage, direction.data(), true);
      launch(stream, "advance_rows", advance_rows, shape, batch, cg);
    }
    write_large_rows(stream, batch);
  }
}

}  // namespace

LargeRows large_entries(const RatingsBuffer& ratings, const TableBuffer& fixed, const Objective& objective) {
  LargeRows rows;
  rows.columns = ratings.columns.data();
  rows.values = ratings.values.data();
  rows.column_biases = fixed.biases.data();
  rows.objective = objective;
  rows.fixed = fixed.gathered();
  rows.rank = fixed.shape.rank;
  rows.stride = fixed.stride;
  return rows;
}

void solve_rows_large(MemoryPool& pool, const Stream& stream, Dense& dense, const SolveStep& step,
                      const LargeScratch& scratch, const Prior& prior) {
  check_step(step);
  const auto& ratings = buffer_as<RatingsBuffer>(step.ratings);
  const RowTerms& terms = row_terms(pool, stream, ratings, step.objective, step.fixed_rows);
  LargeRows rows = describe(step, terms);
  rows.prior = prior;
  const LargeLimits limits = limits_of(step, rows.stride, rows.rank, scratch);
  const LargePlan plan =
      plan_large_rows(ratings.host_offsets, counted_entries(ratings, step.objective), step.rows, limits);
  const DeviceArray<RowIndex> empty(pool, stream, plan.empty, "row indices");
  clear_large_rows(stream, rows, empty.data(), empty.size());
  if (plan.batches.empty()) return;
  if (step.inner == InnerSolver::kCg) {
    solve_by_cg(pool, stream, dense, BatchMemory(pool, stream, plan, rows), rows, {ratings.rows, limits.rows},
                {step, terms.counts.data(), cached_preconditioner(pool, stream, step), rows.stride});
    return;
  }
  FailedRow failed(pool, stream);
  rows.failed_row = failed.device();
  const BatchMemory memory(pool, stream, plan, rows);
  LargeCholesky cholesky(pool, stream, rows.rank, plan.most_rows);
  for (const LargeBatch& batch : plan.batches) cholesky.solve(memory.batch(batch));
  failed.check(stream, RowSystem::kRow, ratings, step.objective);
}

}  // namespace concerto::cuda
