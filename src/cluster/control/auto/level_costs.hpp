// The cost model of automatic level selection. For each level, it predicts how many seconds a run needs to make the
// progress of one epoch at level strong.
//
//   strong    Each half-sweep lasts as long as the slowest worker takes, plus the time to deliver its last block.
//   bounded   All workers run at the slowest worker's pace, and complete at most max_lag + 1 sweeps per network delay.
//   eventual  Each worker runs at its own pace. Rows that get more updates partly make up for rows that get fewer. The
//             mean of the workers' times fits the measurements (docs/results.md), but the mean of their rates does not.
//
// The last two levels hide the network delay, but lose about half of it to steps on stale replicas.
#pragma once

#include <array>
#include <cstdint>
#include <map>

#include "concerto/base/ids.hpp"

#include "cluster/control/auto/rank_figures.hpp"
#include "cluster/level.hpp"

namespace concerto {

/// The combined measurements of all workers that have work. The units are those of `RankFigures`.
struct RunConditions {
  std::uint32_t ranks = 0;
  RankFigures mean;  ///< The mean over the workers, except that `drift` is the maximum.
  Rank slowest_rank = kNoRank;
  double slowest = 0.0;   ///< The seconds per sweep of `slowest_rank`.
  double lockstep = 0.0;  ///< The longest half-sweep time for the users plus the longest for the items.
  /// The fastest worker's half-sweep time for each `Side`, which stragglers do not affect.
  std::array<double, 2> fastest{};
  double stale_epochs = 1.0;  ///< See AutoDialOptions.
};

/// Combines the workers' measurements. `mean.sweeps` and `mean.waiting` count only measurements under the setting that
/// began at sweep `setting`. Takes O(workers) time.
[[nodiscard]] RunConditions conditions_of(const std::map<Rank, RankFigures>& figures, SweepClock setting);

/// Returns the predicted seconds per epoch of progress at `level`. `is_adding` is true for SGD.
[[nodiscard]] double predicted_cost(const RunConditions& conditions, const TableLevel& level, bool is_adding) noexcept;
/// Returns the cost of the current `level`. This is the predicted cost, or more if the workers wait longer than
/// predicted. At level eventual, waiting is ignored.
[[nodiscard]] double observed_cost(const RunConditions& conditions, const TableLevel& level, bool is_adding) noexcept;

}  // namespace concerto
