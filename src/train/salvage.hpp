// The result that a single worker can produce from a training run that cannot continue (`ShardedTrainer::salvage`).
#pragma once

#include "concerto/base/ids.hpp"

#include "train/trainer.hpp"

namespace concerto {

struct Salvage {
  TrainResult result;  ///< Has metrics only if they were computed on exactly these factors.
  /// The number of lost or outdated rows of the home side that are recomputed from the other side and the data.
  RowIndex remade_users = 0;
  // A partitioned matrix of `result` is partial, and its missing rows have yet to be solved.
};

}  // namespace concerto
