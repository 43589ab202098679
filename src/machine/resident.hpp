// The parts of the GPU self-check that cover the operations of compute/device.hpp. With a CPU backend, each function
// records the expected results.
#pragma once

#include "compute/device.hpp"
#include "machine/recorder.hpp"
#include "train/trainer.hpp"

namespace concerto::self_check {

/// The inputs of a small sweep, which computes new factors for `updated` from `entries` and `fixed`.
struct SmallSweep {
  CompressedRows entries;
  const FactorTable& updated;
  const FactorTable& fixed;
  TrainOptions options;
};

/// Checks packing, adding, rounding, filling and checksumming the rows of a factor matrix.
void check_row_copies(Backend& backend, const FactorTable& table, Recorder& recorder);
void check_test_set(Backend& backend, const TableShape& shape, Recorder& recorder);
/// Checks fitting a linear map from features to factors, and solving rows with its predictions as priors.
void check_features(Backend& backend, const SmallSweep& sweep, Recorder& recorder);
/// Checks the kernels that compute item factors when the users are partitioned among workers. For the softmax loss,
/// `problem` holds the negatives.
void check_partition_kernels(Backend& backend, const SmallSweep& sweep, bool sums_products, const TileProblem& problem,
                             Recorder& recorder);

}  // namespace concerto::self_check
