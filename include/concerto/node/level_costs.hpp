// The cost model of the automatic choice: for each level, the seconds in which a run gains what one strong epoch gains.
//
//   strong    every half-sweep lasts as long as its slowest rank's, and then its last block must travel
//   bounded   all go at the slowest rank's pace, and at most max_lag + 1 sweeps in one delay
//   eventual  each goes at its own pace. Rows that get more updates make up in part for those that get fewer: the
//             mean of the ranks' times fits what was measured (docs/results.md), the mean of their rates does not
//
// The last two hide the delay, but pay about half of it in steps on stale copies.
#pragma once

#include <array>
#include <cstdint>
#include <map>

#include "concerto/base/ids.hpp"
#include "concerto/node/rank_figures.hpp"
#include "concerto/replication/level.hpp"

namespace concerto {

/// The figures of all ranks that work, in one. Units are RankFigures'.
struct RunConditions {
  std::uint32_t ranks = 0;
  RankFigures mean;  ///< but `drift` is the largest
  Rank slowest_rank = kNoRank;
  double slowest = 0.0;             ///< its sweep
  double lockstep = 0.0;            ///< a sweep of the slowest half-sweeps
  std::array<double, 2> fastest{};  ///< half-sweeps, by Side: what stragglers leave as it is
  double stale_epochs = 1.0;        ///< See AutoDialOptions.
};

/// `mean.sweeps` and `mean.waiting` are of the setting that began with that sweep. O(ranks).
[[nodiscard]] RunConditions conditions_of(const std::map<Rank, RankFigures>& figures, SweepClock setting);

/// In seconds. `is_adding`: sgd.
[[nodiscard]] double predicted_cost(const RunConditions& conditions, const TableLevel& level, bool is_adding) noexcept;
/// Of the level that holds: the prediction, or more where ranks wait longer than it says.
[[nodiscard]] double observed_cost(const RunConditions& conditions, const TableLevel& level, bool is_adding) noexcept;

}  // namespace concerto
