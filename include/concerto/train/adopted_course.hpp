// What an asynchronous training has found of its epochs, for the trainer that makes its result (sharded.hpp).
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/model/factors.hpp"
#include "concerto/train/state.hpp"

namespace concerto {

/// A copy of some rows of the tables, as they were when an epoch was measured.
struct EpochFactors {
  /// Runs of rows that do not overlap, by their first row. A row is its factors, then the bias if there is one.
  using Rows = std::map<RowIndex, std::vector<float>>;
  Rows users;
  Rows items;               ///< all
  bool is_settled = false;  ///< the users were solved against just these items
};

/// The rows `range` of a table, as a run of EpochFactors.
[[nodiscard]] std::vector<float> run_of_rows(const FactorTable& table, RowRange range);
/// And back; returns which rows that has written, in order.
std::vector<RowRange> put_runs(const EpochFactors::Rows& runs, FactorTable& table);
/// The factors of its best epoch. `state` is left with those of its last.
[[nodiscard]] EpochFactors take_best(TrainingState& state);

struct AdoptedCourse {
  std::vector<EpochRecord> epochs;  ///< from 1 without a gap
  std::uint32_t diverged_in = 0;    ///< 0: in none
  bool stopped_early = false;       ///< after the last of `epochs`
  std::uint32_t best_epoch = 0;     ///< 0: none is kept, and the rest means nothing
  double best_score = 0.0;
  EpochFactors best;  ///< users that are missing are solved against its items
};

}  // namespace concerto
