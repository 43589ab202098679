// Computing rows of which no copy is left, from their interactions and the other matrix.
#pragma once

#include <memory>
#include <span>

#include "concerto/data/dataset.hpp"
#include "concerto/train/trainer.hpp"

#include "train/features/row_priors.hpp"
#include "train/row_store.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto {

/// Works for any solver, and on a few megabytes of rows at a time.
class LostRows {
 public:
  /// Solves rows of `side` against `fixed`, whose rows are the same in both places. The objective in `options` has the
  /// mean.  All that is referred to outlives this.
  LostRows(Backend& backend, const Dataset& data, const TrainOptions& options, Side side, const RowStore& fixed,
           RowPriors& priors);

  /// Writes ascending `rows` into a table that holds them, and whose row 0 is row `first` of the matrix. Returns how
  /// many of them have entries. Error{kCorrupt} if those are damaged.
  RowIndex solve(std::span<const RowRange> rows, FactorTable& into, RowIndex first = 0) const;

  /// Sets the rates of such rows, if the solver has any. An entry is taken to have added as much to its user's rate as
  /// to its item's. With the rate of a new row, the first steps would undo the solution.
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

/// Reads the rows of a side of which `held` has some, and solves the others against `fixed` when they are asked for.
/// The backend and the data outlive the result.
[[nodiscard]] RowReader complete_rows_of(Backend& backend, const Dataset& data, const TrainOptions& options, Side side,
                                         FactorTable held, FactorTable fixed);

}  // namespace concerto
