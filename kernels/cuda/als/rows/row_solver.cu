// Which kernel solves which rows, and what they are told (row_solver.hpp).
#include "als/rows/row_solver.cuh"
#include "core/row_terms.hpp"
#include "core/shadow.hpp"

namespace concerto::cuda {
namespace {

constexpr unsigned kClearThreads = 256;

__global__ void clear_listed_rows(const RowIndex* rows, std::uint64_t count, float* master, std::uint16_t* shadow,
                                  float* biases, std::uint64_t stride) {
  const std::uint64_t at = std::uint64_t{blockIdx.x} * blockDim.x + threadIdx.x;
  if (at >= count * stride) return;
  const RowIndex row = rows[at / stride];
  const std::uint64_t column = at % stride;
  master[row * stride + column] = 0.0F;
  if (shadow != nullptr) shadow[row * stride + column] = 0;
  if (biases != nullptr && column == 0) biases[row] = 0.0F;
}

/// Writes SystemArguments::dense_part, and after it the preconditioner if there is one.
__global__ void interleave_matrices(const SystemArguments a, unsigned padded, float* to) {
  const unsigned at = blockIdx.x * blockDim.x + threadIdx.x;
  const unsigned row = at / padded;
  const unsigned column = at % padded;
  const bool is_inside = row < a.width && column < a.width;
  to += interleaved_place(padded, row, column);
  to[0] = is_inside ? a.base * a.gram[row * a.gram_stride + column] : 0.0F;
  if (a.cg.inverse != nullptr)
    to[std::size_t{padded} * padded] = is_inside ? a.cg.inverse[column * a.cg.inverse_stride + row] : 0.0F;
}

/// The widths that kernels exist for; a system takes the least that holds it.
RowKernels kernels_for(std::uint32_t width, bool is_bf16, bool equal_weights) {
  if (width <= 32) return row_kernels_of_width<32>(is_bf16, equal_weights);
  if (width <= 64) return row_kernels_of_width<64>(is_bf16, equal_weights);
  if (width <= 96) return row_kernels_of_width<96>(is_bf16, equal_weights);
  if (width <= 128) return row_kernels_of_width<128>(is_bf16, equal_weights);
  if (width <= 192) return row_kernels_of_width<192>(is_bf16, equal_weights);
  CONCERTO_CHECK(width <= kMostSystemWidth, "a system wider than its kernels");
  return row_kernels_of_width<256>(is_bf16, equal_weights);
}

LaunchShape shape_of(const RowKernels& kernels, std::size_t rows) {
  return {.grid_x = static_cast<unsigned>(rows), .block = kernels.threads, .shared_bytes = kernels.shared_bytes};
}

}  // namespace

std::uint32_t widest_system(const DeviceFacts& facts) {
  std::uint32_t width = kMostSystemWidth;
  // Of one width, the kernels that gather bf16 take the most.
  while (width > 0 && kernels_for(width, true, false).shared_bytes > facts.shared_bytes_per_block) width -= 32;
  return width;
}

std::uint32_t most_partial_sums(std::uint64_t width) noexcept {
  return static_cast<std::uint32_t>(
      std::max<std::size_t>(kMostSegments, kPartialBytes / (partial_floats(width) * sizeof(float))));
}

std::uint32_t light_entries(const SystemArguments& a, bool is_bf16, bool equal_weights) {
  const Objective& objective = a.objective;
  if (a.by_cholesky) {
    const bool has_dual = !objective.is_implicit() && objective.regularization > 0.0 && a.prior.factors == nullptr &&
                          (!objective.biases || objective.bias_regularization > 0.0);
    return has_dual ? a.width / 3 : 0;
  }
  // These are counts of executed warp instructions at 32, 64 and 128 factors. Wider systems are extrapolated.
  const double size = kernels_for(a.width, is_bf16, equal_weights).width / 64.0;
  const double saved_per_row =
      size <= 1.0 ? (objective.needs_gram() ? 450.0 : 900.0) * size * size : 1100.0 * size * size;
  const double equal_gram = size <= 1.0 ? 3.0 + 6.0 * size : 12.0 * size * size;
  const double gram = !is_bf16 ? 190.0 * size * size : equal_weights ? equal_gram : 2.5 * equal_gram;
  const double passes = (a.cg.most_steps + (objective.biases ? 2.0 : 1.0)) * (is_bf16 ? 12.0 : 8.0) * size;
  // The entries of a longer row leave the cache between two passes, which only an fp32 Gram matrix costs enough to
  // justify.
  constexpr double kCachedEntries = 256.0;
  if (!is_bf16 && 2.0 * passes <= gram) return kSegmentEntries;
  return static_cast<std::uint32_t>(passes <= gram ? kCachedEntries
                                                   : std::min(kCachedEntries, saved_per_row / (passes - gram)));
}

bool has_equal_weights(const RatingsBuffer& ratings, const Objective& objective) noexcept {
  return !objective.is_implicit() || ratings.values.empty();
}

SystemArguments entry_arguments(const RatingsBuffer& ratings, const TableBuffer& fixed, const Objective& objective) {
  CONCERTO_CHECK(ratings.column_count == fixed.shape.rows, "the ratings and the tables differ in size");
  SystemArguments a;
  a.columns = ratings.columns.data();
  a.values = ratings.values.empty() ? nullptr : ratings.values.data();
  a.column_biases = objective.biases ? fixed.biases.data() : nullptr;
  a.objective = objective;
  if (has_equal_weights(ratings, objective)) a.scale = objective.entry_weights(1.0F, 0.0F).gram;
  a.fixed = fixed.gathered().data;
  a.fixed_stride = fixed.stride;
  a.width = fixed.shape.rank;
  return a;
}

SystemArguments system_arguments(MemoryPool& pool, const Stream& stream, const RatingsBuffer& ratings,
                                 const TableBuffer& fixed, const GramBuffer* gram, TableBuffer& target,
                                 const Objective& objective, RowIndex fixed_rows) {
  CONCERTO_CHECK(ratings.rows == target.shape.rows, "the ratings and the tables differ in size");
  CONCERTO_CHECK(fixed.shape.rank == target.shape.rank, "the two sides differ in rank");
  CONCERTO_CHECK(gram != nullptr || !objective.is_implicit(), "implicit objectives need the Gram matrix");
  const RowTerms& terms = row_terms(pool, stream, ratings, objective, fixed_rows);
  SystemArguments a = entry_arguments(ratings, fixed, objective);
  if (gram != nullptr && objective.is_implicit()) {
    a.gram = gram->values.data();
    a.gram_stride = gram->stride;
    a.base = static_cast<float>(objective.base_weight());
  }
  a.penalties = terms.penalties.data();
  a.bias_divisors = objective.biases ? terms.bias_divisors.data() : nullptr;
  a.bias_penalties = objective.biases ? terms.bias_penalties.data() : nullptr;
  a.target = target.master.data();
  a.target_shadow = target.shadow.empty() ? nullptr : target.shadow.data();
  a.target_biases = target.biases.empty() ? nullptr : target.biases.data();
  a.target_stride = target.stride;
  return a;
}

void sum_segments(const Stream& stream, const SystemArguments& a, bool is_bf16, bool equal_weights,
                  const WorkItem* segments, std::uint32_t count, float* sums) {
  const RowKernels kernels = kernels_for(a.width, is_bf16, equal_weights);
  launch(stream, "solve_medium_rows (segments)", kernels.medium, shape_of(kernels, count), a, segments, sums);
}

void solve_summed_rows(const Stream& stream, const SystemArguments& a, const GiantRow* rows, std::uint32_t count,
                       std::uint32_t first_segment, const float* sums) {
  const RowKernels kernels = kernels_for(a.width, false, true);
  launch(stream, "solve_giant_rows", kernels.giant, shape_of(kernels, count), a, rows, first_segment, sums);
}

void descend_rows(const Stream& stream, const SystemArguments& a, bool is_bf16, const WorkItem* rows,
                  std::size_t count) {
  launch(stream, "descend_light_rows", kernels_for(a.width, is_bf16, true).light,
         {.grid_x = static_cast<unsigned>(count), .shared_bytes = kDescentBytes}, a, rows);
}

void solve_planned_rows(const Stream& stream, MemoryPool& pool, SystemArguments a, bool is_bf16, bool equal_weights,
                        const DeviceRowPlan& plan, Scratch<float>& partials, bool with_light_rows) {
  const std::vector<GiantBatch> batches = batch_giants(plan.host_giants, most_partial_sums(a.width));
  float* sums = partials.at_least(pool, most_segments(batches) * partial_floats(a.width), "partial sums of long rows");
  for (const GiantBatch& batch : batches) {
    sum_segments(stream, a, is_bf16, equal_weights, plan.segments.data() + batch.first_segment, batch.segments, sums);
    solve_summed_rows(stream, a, plan.giants.data() + batch.first_giant, batch.giants, batch.first_segment, sums);
  }
  const RowKernels kernels = kernels_for(a.width, is_bf16, equal_weights);
  const std::size_t square = a.by_cholesky || a.gram == nullptr ? 0 : kernels.width * kernels.width;
  DeviceArray<float> matrices(pool, 2 * square, "Gram matrices");
  if (square > 0) {
    constexpr unsigned kBlock = 256;
    launch(stream, "interleave_matrices", interleave_matrices, {.grid_x = blocks_for(square, kBlock), .block = kBlock},
           a, kernels.width, matrices.data());
    a.dense_part = matrices.data();
    if (a.cg.inverse != nullptr) a.preconditioner = matrices.data() + square;
  }
  if (!plan.medium.empty()) {
    launch(stream, "solve_medium_rows", kernels.medium, shape_of(kernels, plan.medium.size()), a, plan.medium.data(),
           nullptr);
  }
  if (plan.light.empty() || !with_light_rows) return;
  if (!a.by_cholesky) return descend_rows(stream, a, is_bf16, plan.light.data(), plan.light.size());
  const unsigned most = light_entries(a, is_bf16, equal_weights);
  const LaunchShape shape{.grid_x = static_cast<unsigned>(plan.light.size()),
                          .block = kLightThreads,
                          .shared_bytes = light_bytes(a.width, most)};
  launch(stream, "solve_light_rows", is_bf16 ? solve_light_rows<std::uint16_t> : solve_light_rows<float>, shape, a,
         plan.light.data(), most);
}

void clear_rows(const Stream& stream, const DeviceArray<RowIndex>& rows, TableBuffer& table) {
  if (rows.empty()) return;
  const std::uint64_t values = rows.size() * table.stride;
  launch(stream, "clear_listed_rows", clear_listed_rows,
         {.grid_x = static_cast<unsigned>((values + kClearThreads - 1) / kClearThreads), .block = kClearThreads},
         rows.data(), rows.size(), table.master.data(), table.shadow.empty() ? nullptr : table.shadow.data(),
         table.biases.empty() ? nullptr : table.biases.data(), table.stride);
}

}  // namespace concerto::cuda
