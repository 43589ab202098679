// The result that a single worker can produce from a training run that cannot continue (`ShardedTrainer::salvage`).
#pragma once

#include "concerto/base/ids.hpp"

#include "train/trainer.hpp"

namespace concerto {

struct Salvage {
  TrainResult result;  ///< Has metrics only if they were computed on exactly these factors.
  /// The number of lost or outdated users that are recomputed from the items and the data. If items are partitioned,
  /// this counts items instead.
  RowIndex remade_users = 0;
  // If users are partitioned, `result.users` is partial, and the missing users have yet to be solved.
};

}  // namespace concerto
