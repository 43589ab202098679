// The way in which factors move during an epoch: what differs between solvers, and between one process and several.
#pragma once

#include "concerto/base/ids.hpp"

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

}  // namespace concerto
