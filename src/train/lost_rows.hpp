// Recomputes factor rows of which no copy is left, from their interactions and the other factor matrix.
#pragma once

#include <memory>
#include <span>

#include "data/dataset.hpp"
#include "train/features/row_priors.hpp"
#include "train/row_store.hpp"
#include "train/solvers/row_solver.hpp"
#include "train/spread_rows.hpp"
#include "train/trainer.hpp"

namespace concerto {

/// Recomputes rows of which no copy is left. It works for any solver, and processes a few megabytes of rows at a time.
class LostRowSolver {
 public:
  /// Prepares to solve rows of `side` against `fixed`, which must be current both on the host and in the backend. The
  /// objective in `options` must include the mean rating. `backend`, `data`, `fixed` and `priors` must outlive this
  /// object.
  LostRowSolver(Backend& backend, const Dataset& data, const TrainOptions& options, Side side, const RowStore& fixed,
                RowPriors& priors);

  /// Solves `rows`, which must be ascending, and writes them to `into`. That matrix must hold these rows, and its row 0
  /// corresponds to global row `first`. Returns the number of solved rows that have interactions. Throws
  /// Error{kCorrupt} if the stored interactions are damaged.
  RowIndex solve(std::span<const RowRange> rows, FactorTable& into, RowIndex first = 0) const;

  /// Estimates the adaptive learning rate state of `rows`, if the solver has any. Each interaction is assumed to have
  /// added as much to its user's accumulator as to its item's. Without this estimate, the rows would restart at the
  /// initial learning rate, and the first updates would undo the solution.
  void estimate_rates(std::span<const RowRange> rows, std::span<float> rates) const;

 private:
  RowIndex solve_batch(RowRange batch, std::span<const RowRange> rows, FactorTable& into, RowIndex first) const;

  Backend* backend_;
  const Dataset* data_;
  std::unique_ptr<RowSolver> solver_;
  bool is_nonnegative_;
  Side side_;
  const RowStore* fixed_;
  RowPriors* priors_;
  std::unique_ptr<RowSweep> sweep_;
};

/// Returns a reader for all rows of `side`. It copies the rows that `held` has, and solves the others against `fixed`
/// on demand. `backend`, `data` and `held` must outlive the reader.
[[nodiscard]] RowReader make_completing_reader(Backend& backend, const Dataset& data, const TrainOptions& options,
                                               Side side, const FactorTable& held, FactorTable fixed);

}  // namespace concerto
