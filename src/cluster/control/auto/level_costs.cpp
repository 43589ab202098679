// The cost model of the consistency levels (see level_costs.hpp).
#include "cluster/control/auto/level_costs.hpp"

#include <algorithm>
#include <cstddef>

namespace concerto {
namespace {

/// The fraction of an SGD update that is affected when concurrent deltas are scaled down in a merge: the item half, but
/// not the user half.
constexpr double kCostOfDamping = 0.5;

/// Returns the effective cost of a sweep that takes `seconds` if it reads stale replicas.
double cost_with_staleness(double seconds, const RunConditions& conditions) noexcept {
  const RankFigures& mean = conditions.mean;
  return conditions.stale_epochs * std::max(seconds, mean.sweep_seconds() + mean.delay / 2.0) *
         (1.0 + kCostOfDamping * mean.damped);
}

}  // namespace

RunConditions conditions_of(const std::map<Rank, RankFigures>& figures, SweepClock setting) {
  RunConditions all;
  for (const auto& each : figures) all.ranks += each.second.sweep_seconds() > 0.0 ? 1U : 0U;
  std::array<double, 2> longest{};
  for (const auto& [rank, its] : figures) {
    if (its.sweep_seconds() <= 0.0) continue;
    const double share = 1.0 / all.ranks;
    const double share_if_current = its.setting == setting ? share : 0.0;
    for (std::size_t t = 0; t < 2; ++t) {
      all.mean.compute[t] += share * its.compute[t];
      all.mean.waiting[t] += share_if_current * its.waiting[t];
      all.mean.drift[t] = std::max(all.mean.drift[t], its.drift[t]);
      longest[t] = std::max(longest[t], its.compute[t]);
      if (its.compute[t] > 0.0 && (all.fastest[t] == 0.0 || its.compute[t] < all.fastest[t])) {
        all.fastest[t] = its.compute[t];
      }
    }
    all.mean.sweeps += share_if_current * its.sweeps;
    all.mean.delay += share * its.delay;
    all.mean.bytes += share * its.bytes;
    all.mean.lag += share * its.lag;
    all.mean.damped += share * its.damped;
    if (its.sweep_seconds() > all.slowest) {
      all.slowest = its.sweep_seconds();
      all.slowest_rank = rank;
    }
  }
  all.lockstep = longest[0] + longest[1];
  return all;
}

double predicted_cost(const RunConditions& conditions, const TableLevel& level, bool is_adding) noexcept {
  const RankFigures& mean = conditions.mean;
  switch (level.level) {
    case Level::kStrong:
      // With SGD, a block visits every worker in turn, and is being updated for half of that round.
      return std::max(conditions.lockstep + mean.delay,
                      is_adding ? conditions.lockstep / 2.0 + conditions.ranks * mean.delay : 0.0);
    case Level::kBounded:
      return cost_with_staleness(std::max(conditions.slowest, mean.delay / (level.max_lag + 1.0)), conditions);
    case Level::kEventual:
      break;
  }
  return cost_with_staleness(mean.sweep_seconds(), conditions);
}

double observed_cost(const RunConditions& conditions, const TableLevel& level, bool is_adding) noexcept {
  const RankFigures& mean = conditions.mean;
  const double seconds = mean.sweep_seconds() + mean.waiting[0] + mean.waiting[1];
  const double predicted = predicted_cost(conditions, level, is_adding);
  // At level eventual, ignore the observed waiting, such as for hot rows, because it would occur at every level.
  if (level.level == Level::kEventual) return predicted;
  return std::max(predicted, level.level == Level::kStrong ? seconds : cost_with_staleness(seconds, conditions));
}

}  // namespace concerto
