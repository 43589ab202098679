// Reads the interactions by which a worker trains its own rows.
#pragma once

#include <vector>

#include "train/training_run.hpp"

namespace concerto {

/// Gives the matrix of `side` new own rows, and reads their interactions. Wide rows get none, and neither does the side
/// that circulates if SGD is partitioned. With mirrors, the way loads them into the backend. If reading throws, the
/// matrix stays as it was.
void load_interactions(TrainingRun& run, Side side, std::vector<RowRange> own, const LocalRows& numbers);
void drop_interactions(TrainedTable& table);

}  // namespace concerto
