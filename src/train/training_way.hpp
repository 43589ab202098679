// The way in which factors move during an epoch: what differs between solvers, and between one process and several.
#pragma once

#include "concerto/base/ids.hpp"

#include "train/row_priors.hpp"
#include "train/solver_steps.hpp"
#include "train/training_run.hpp"

namespace concerto {

class TrainingWay {
 public:
  virtual ~TrainingWay() = default;
  virtual void begin_sweep(Side side) = 0;
  virtual void run_step(const StepId& step) = 0;
  /// The epoch's steps are done: it has called TrainingRun::note_solved() for all own rows when it returns.
  virtual void end_epoch() = 0;
  /// Solves own users once more, without momentum; they are on the host when it returns.
  virtual void settle() = 0;
};

/// Prepares a sweep over `side` in the present epoch. All rows of the other side are current.
[[nodiscard]] inline std::unique_ptr<Buffer> prepare_sweep(TrainingRun& run, Side side) {
  if (RowPriors* const priors = RowPriors::of(run, side)) priors->begin_sweep();
  const Side fixed = side == Side::kUsers ? Side::kItems : Side::kUsers;
  return prepare_sweep(run.backend, run.options, whole_side(run.data, fixed, run.table(fixed).store.buffer()),
                       run.epoch);
}

/// Solves these rows against the other side. `gram` is from prepare_sweep(). A GPU only queues the work.
inline void solve_rows(TrainingRun& run, Side side, std::span<const RowRange> ranges, const Buffer* gram,
                       double momentum) {
  if (RowPriors* const priors = RowPriors::of(run, side)) return priors->solve(ranges, gram, momentum);
  const TrainedTable& mine = run.table(side);
  queue_rows(run.backend, run.options, run.objective,
             {mine.ratings.get(), &run.other(side).store.buffer(), gram, &mine.store.buffer()}, mine.local(ranges),
             momentum);
}

}  // namespace concerto
