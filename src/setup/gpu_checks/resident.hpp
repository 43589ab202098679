// The parts of the GPU self-check for the operations of compute/device.hpp. A CPU records what they should give.
#pragma once

#include "concerto/train/trainer.hpp"

#include "compute/device.hpp"
#include "setup/gpu_checks/recorder.hpp"

namespace concerto::self_check {

/// The rows of `moved` are computed from `entries` and `fixed`.
struct SmallSweep {
  CompressedRows entries;
  const FactorTable& moved;
  const FactorTable& fixed;
  TrainOptions options;
};

/// Packs, adds, rounds, fills and measures the rows of a table.
void check_row_copies(Backend& backend, const FactorTable& table, Recorder& recorder);
void check_test_set(Backend& backend, const TableShape& shape, Recorder& recorder);
/// Fits a map of features, and solves rows with its priors.
void check_features(Backend& backend, const SmallSweep& sweep, Recorder& recorder);
/// Computes the rows as a job with partitioned users computes items. `problem` has the negatives of a softmax loss.
void check_tiles(Backend& backend, const SmallSweep& sweep, bool sums_products, const TileProblem& problem,
                 Recorder& recorder);

}  // namespace concerto::self_check
