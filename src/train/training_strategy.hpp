// The interface of a training strategy, which runs the steps of an epoch. It covers what differs between solvers, and
// between a single process and a distributed job.
#pragma once

#include "concerto/base/ids.hpp"

#include "train/training_run.hpp"

namespace concerto {

class TrainingStrategy {
 public:
  virtual ~TrainingStrategy() = default;
  virtual void begin_sweep(Side side) = 0;
  virtual void run_step(const StepId& step) = 0;
  /// Finishes the epoch's steps. When it returns, the strategy must have called `TrainingRun::note_solved` for all of
  /// this worker's rows, either here or during the steps.
  virtual void end_epoch() = 0;
  /// Solves this worker's users once more, without momentum. The results are on the host when this returns.
  virtual void solve_final_users() = 0;
};

}  // namespace concerto
