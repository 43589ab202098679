// Alternating least squares: a step's rows are solved exactly (als_exact.hpp) or by conjugate gradient (als_cg.hpp).
// The formulas are those of model/objective.hpp.
#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "als/als_cg.hpp"
#include "als/als_exact.hpp"
#include "base/check.hpp"
#include "core/cpu_backend.hpp"

namespace concerto::cpu {
namespace {

/// Whether a step gains from a turned table. For the exact solver, that takes a short row.
bool wants_turned_table(const SolveStep& step, const RowStep& view) {
  if (view.gram == nullptr || !step.is_of_half_sweep || step.objective.nonnegative) return false;
  if (step.inner == InnerSolver::kCg) {
    return step.prior == nullptr && should_rotate_for_cg(view.ratings.rows, view.fixed_rows, view.width, view.cg_steps,
                                                         step.variant.is_preconditioned());
  }
  if (!should_rotate(view.ratings.rows, view.fixed_rows, view.width)) return false;
  RowIndex row = step.rows.begin;
  while (row < step.rows.end && (view.ratings.count(row) == 0 || view.ratings.count(row) >= view.rank)) ++row;
  return row < step.rows.end;
}

/// The turned table is made once in a sweep, and kept with the Gram matrix.
const RotatedFactors& turned_table(ThreadPool& pool, const SolveStep& step, const RowStep& view,
                                   FloatBufferPool& memory) {
  const bool is_rounded = view.rounded != nullptr && step.inner == InnerSolver::kCg;
  std::optional<RotatedFactors>& kept = buffer_as<GramBuffer>(step.gram).turned;
  if (!kept || !kept->matches(view, is_rounded)) kept.emplace(pool, view, is_rounded, memory);
  return *kept;
}

const Preconditioner& dense_preconditioner(ThreadPool& pool, const SolveStep& step) {
  const auto& gram = buffer_as<GramBuffer>(step.gram);
  std::optional<Preconditioner>& kept = gram.preconditioner;
  if (!kept || kept->gram_weight != step.variant.gram_weight)
    kept.emplace(step.variant, gram.values.data(), gram.stride, gram.stride, pool);
  return *kept;
}

}  // namespace

bool CpuBackend::takes_prior(const SolveStep& step) const noexcept {
  return step.inner == InnerSolver::kCg && !step.objective.nonnegative;
}

void CpuBackend::solve_rows(const SolveStep& step) {
  RowStep view =
      make_row_step(step.ratings, step.fixed, step.gram, step.target, step.rows, step.objective, step.fixed_rows);
  CONCERTO_CHECK(step.prior == nullptr || takes_prior(step), "only conjugate gradient takes a prior");
  const auto* const prepared = dynamic_cast<const GramBuffer*>(step.gram);
  if (prepared != nullptr && prepared->rounded.rows && prepared->rounded.source == view.fixed) {
    view.rounded = prepared->rounded.rows->data();
    view.multiplies_pairs = prepared->rounded.multiplies_pairs;
  }
  view.prior = step.prior;
  view.cg_steps = step.cg_steps;
  view.cg_tolerance = step.cg_tolerance;
  view.variant = step.variant;
  view.momentum = static_cast<float>(step.momentum);
  if (step.inner == InnerSolver::kCholesky && view.rank > kMaxCholeskyRank) {
    throw Error(ErrorCode::kUnsupported,
                fmt::format("cholesky is limited to rank {}, but model.rank is {}; set solver.inner = \"cg\" or "
                            "solver.kind = \"subspace\"",
                            kMaxCholeskyRank, view.rank),
                "solver.inner");
  }
  if (step.rows.size() == 0) return;
  const RotatedFactors* const turned =
      wants_turned_table(step, view) ? &turned_table(pool_, step, view, spare_) : nullptr;
  if (step.objective.nonnegative || step.inner == InnerSolver::kCholesky) {
    return solve_rows_exactly(pool_, view, step.rows, turned);
  }
  std::optional<Preconditioner> diagonal;
  if (step.variant.is_preconditioned()) {
    view.preconditioner = turned != nullptr
                              ? &diagonal.emplace(step.variant, std::span(turned->eigenvalues(), view.width))
                              : &dense_preconditioner(pool_, step);
    // The loss is defined by the rows in fp32, and the caller accounts for a prior.
    if (view.rounded == nullptr && step.prior == nullptr) view.losses = step.losses;
    view.first_row = step.rows.begin;
  }
  solve_rows_by_cg(pool_, view, step.rows, turned);
}

}  // namespace concerto::cpu
