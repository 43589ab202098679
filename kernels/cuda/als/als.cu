// One ALS step: rows of the target against the fixed side. Ranks whose systems fit shared memory in one fused pass a
// row (row_solver.cuh), larger ones in batches (als_large.cu).
#include <algorithm>

#include "concerto/base/error.hpp"

#include "als/large/als_large.hpp"
#include "als/nonnegative.hpp"
#include "als/rows/rotated_rows.hpp"
#include "als/rows/row_solver.cuh"
#include "als/systems.hpp"
#include "core/preconditioner.hpp"
#include "core/row_terms.hpp"

namespace concerto::cuda {
namespace {

bool is_solved_in_eigenbasis(const DeviceFacts& facts, const SolveStep& step, const TableBuffer& fixed) {
  const Objective& objective = step.objective;
  if (!step.is_of_half_sweep || step.inner != InnerSolver::kCg || !objective.needs_gram() || objective.biases ||
      objective.nonnegative || fixed.shape.rank > widest_system(facts))
    return false;
  const std::uint32_t products = 1 + step.cg_steps * (step.variant.is_preconditioned() ? 2 : 1);
  return step.short_rows.are_many ||
         is_rotation_faster(facts, {step.short_rows, fixed.shape.rows, fixed.stride, products});
}

}  // namespace

std::uint32_t* CudaBackend::failed_row(RowSystem system, const RatingsBuffer& ratings, const Objective& objective) {
  return results_.reserve<std::uint32_t>(1, [system, &ratings, objective](std::span<const std::uint32_t> complement) {
    const RowIndex row = ~complement.front();
    if (row == kNoRow) return;
    throw not_positive_definite(system, row, ratings.host_offsets[row + 1] - ratings.host_offsets[row], objective);
  });
}

void CudaBackend::solve_rows(const SolveStep& step) {
  solve_ranges(step, {&step.rows, 1}, nullptr);
  if (step.inner == InnerSolver::kCholesky || step.objective.nonnegative) finish();
}

void CudaBackend::solve_ranges(const SolveStep& step, std::span<const RowRange> ranges, const Buffer* priors) {
  const auto& ratings = buffer_as<RatingsBuffer>(step.ratings);
  const auto& fixed = buffer_as<TableBuffer>(step.fixed);
  auto& target = buffer_as<TableBuffer>(step.target);
  const GramBuffer* gram = step.objective.is_implicit() ? &buffer_as<GramBuffer>(step.gram) : nullptr;
  for (const RowRange rows : ranges) {
    CONCERTO_CHECK(rows.begin <= rows.end && rows.end <= target.shape.rows, "rows outside the table");
  }
  const bool exactly = step.inner == InnerSolver::kCholesky;
  const std::uint32_t rank = target.shape.rank;
  if (exactly && rank > kMaxCholeskyRank) {
    throw Error(ErrorCode::kUnsupported,
                "cholesky is limited to rank " + std::to_string(kMaxCholeskyRank) +
                    R"(; set solver.inner = "cg" or solver.kind = "subspace")",
                "solver.inner");
  }
  std::unique_ptr<Buffer> uploaded;
  if (step.prior != nullptr) {
    uploaded = plain_table(target.shape, "priors");
    for (const RowRange rows : ranges) write_rows(*uploaded, rows, *step.prior);
    priors = uploaded.get();
  }
  SystemArguments a = system_arguments(pool_, stream_, ratings, fixed, gram, target, step.objective, step.fixed_rows);
  if (priors != nullptr) {
    const auto& table = buffer_as<TableBuffer>(priors);
    CONCERTO_CHECK(table.shape == target.shape, "the priors and their table differ in shape");
    a.prior = {table.master.data(), step.objective.biases ? table.biases.data() : nullptr, a.bias_penalties};
  }
  const bool is_turned = is_solved_in_eigenbasis(facts_, step, fixed);
  if (is_turned) turn_fixed_side(step);
  const RowTerms& terms = row_terms(pool_, stream_, ratings, step.objective, step.fixed_rows);
  a.cg = {step, terms.counts.data(), cached_preconditioner(pool_, stream_, step), target.stride};
  if (step.objective.nonnegative) {  // Batches of rows are summed, and then solved from their sums.
    a.failed_row = failed_row(RowSystem::kRow, ratings, step.objective);
    const std::uint32_t most = systems_at_a_time(rank, widest_system(facts_));
    const std::size_t floats = SystemLayout{rank, step.objective.biases}.floats();
    for (const RowRange rows : ranges) {
      for (RowRange batch{rows.begin, rows.begin}; batch.end < rows.end;) {
        batch = {batch.end, batch.end + std::min(rows.end - batch.end, most)};
        float* const systems = systems_.at_least(pool_, batch.size() * floats, "the systems of non-negative rows");
        sum_systems_into({step.ratings, step.fixed, batch, step.objective}, systems);
        solve_nonnegative_rows(stream_, a, batch, systems);
      }
    }
    return;
  }
  if (rank > widest_system(facts_)) {
    SolveStep part = step;
    for (const RowRange rows : ranges) {
      part.rows = rows;
      solve_rows_large(pool_, stream_, dense_, part, {}, a.prior);
    }
    return;
  }

  a.by_cholesky = exactly;
  if (exactly) a.failed_row = failed_row(RowSystem::kRow, ratings, step.objective);
  a.momentum = static_cast<float>(step.momentum);
  const bool is_bf16 = !fixed.shadow.empty();
  const bool equal_weights = has_equal_weights(ratings, step.objective);
  PlanLimits limits{light_entries(a, is_bf16, equal_weights), kSegmentEntries};
  // Up to about one entry for each factor, the passes in the eigenbasis read fewer bytes than a Gram matrix needs.
  if (is_turned) limits.light_entries = std::max(limits.light_entries, rank);
  const DeviceRowPlan& plan = row_plan(pool_, stream_, ratings, step.objective, ranges, limits);
  solve_planned_rows(stream_, pool_, a, is_bf16, equal_weights, plan, partials_, !is_turned);
  if (is_turned)
    solve_turned_rows(a, buffer_as<GramBuffer>(step.gram).turned,
                      std::min(rotated_batch_rows(step.short_rows.all_rows, target.stride), target.shape.rows),
                      plan.light);
  clear_rows(stream_, plan.empty, target);
}

}  // namespace concerto::cuda
