// The epoch history and best factors of an asynchronous run, which are handed to the trainer that produces the final
// result (sharded.hpp).
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/model/factors.hpp"

#include "train/state.hpp"

namespace concerto {

/// A copy of some rows of the factor matrices, as they were when an epoch was evaluated.
struct EpochFactors {
  /// Disjoint ranges of rows, keyed by their first row. Each row is stored as its factors, followed by the bias if
  /// there is one.
  using Rows = std::map<RowIndex, std::vector<float>>;
  Rows users;
  Rows items;               ///< Covers all items.
  bool is_settled = false;  ///< True if the users were solved against exactly these items.
};

/// Returns the rows `range` of `table`, packed as a value of `EpochFactors::Rows`.
[[nodiscard]] std::vector<float> run_of_rows(const FactorTable& table, RowRange range);
/// Copies `runs` into `table`, and returns the ranges that were written, in ascending order.
std::vector<RowRange> put_runs(const EpochFactors::Rows& runs, FactorTable& table);
/// Returns the factors of the best epoch in `state`. Afterwards, `state` holds only the factors of its last epoch.
[[nodiscard]] EpochFactors take_best(TrainingState& state);

struct AdoptedCourse {
  std::vector<EpochRecord> epochs;  ///< The records of consecutive epochs, starting at epoch 1.
  std::uint32_t diverged_in = 0;    ///< The epoch in which training diverged, or 0 if it did not.
  bool stopped_early = false;       ///< True if early stopping ended training after the last of `epochs`.
  std::uint32_t best_epoch = 0;     ///< 0 if no epoch was kept, in which case the fields below are unused.
  double best_score = 0.0;
  EpochFactors best;  ///< The factors of the best epoch. Users that it lacks are solved again from its items.
};

}  // namespace concerto
