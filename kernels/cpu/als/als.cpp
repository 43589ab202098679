// Alternating least squares: a step's rows are solved exactly (als_exact.hpp) or by conjugate gradient (als_cg.hpp).
// The formulas are those of model/objective.hpp.
#include <fmt/format.h>

#include "concerto/base/check.hpp"
#include "concerto/base/error.hpp"

#include "als/als_cg.hpp"
#include "als/als_exact.hpp"
#include "core/cpu_backend.hpp"

namespace concerto::cpu {
namespace {

/// The fixed side as short rows need it, or null. It is made once a half-sweep, and kept with its Gram matrix.
const TurnedTable* turned_table(ThreadPool& pool, const SolveStep& step, const RowStep& view) {
  if (view.gram == nullptr || !step.is_of_half_sweep) return nullptr;
  if (!is_worth_turning(view.ratings.rows, view.fixed_rows, view.width)) return nullptr;
  RowIndex row = step.rows.begin;
  while (row < step.rows.end && (view.ratings.count(row) == 0 || view.ratings.count(row) >= view.rank)) ++row;
  if (row == step.rows.end) return nullptr;
  std::optional<TurnedTable>& kept = buffer_as<GramBuffer>(step.gram).turned;
  if (!kept || !kept->serves(view)) kept.emplace(pool, view);
  return &*kept;
}

}  // namespace

bool CpuBackend::takes_prior(const SolveStep& step) const noexcept {
  return step.inner == InnerSolver::kCg && !step.objective.nonnegative;
}

void CpuBackend::solve_rows(const SolveStep& step) {
  RowStep view = make_row_step(step.ratings, step.fixed, step.gram, step.target, step.rows, step.objective);
  CONCERTO_CHECK(step.prior == nullptr || takes_prior(step), "only conjugate gradient takes a prior");
  view.prior = step.prior;
  view.cg_steps = step.cg_steps;
  view.cg_tolerance = step.cg_tolerance;
  view.momentum = static_cast<float>(step.momentum);
  if (step.inner == InnerSolver::kCholesky && view.rank > kMaxCholeskyRank) {
    throw Error(ErrorCode::kUnsupported,
                fmt::format("cholesky is limited to rank {}, but model.rank is {}; set solver.inner = \"cg\" or "
                            "solver.kind = \"subspace\"",
                            kMaxCholeskyRank, view.rank),
                "solver.inner");
  }
  if (step.rows.size() == 0) return;
  if (step.objective.nonnegative) {
    solve_rows_exactly(pool_, view, step.rows, nullptr);
  } else if (step.inner == InnerSolver::kCholesky) {
    solve_rows_exactly(pool_, view, step.rows, turned_table(pool_, step, view));
  } else {
    solve_rows_by_cg(pool_, view, step.rows);
  }
}

}  // namespace concerto::cpu
