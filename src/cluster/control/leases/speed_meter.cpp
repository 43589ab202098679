// Measures how long a worker takes to process its blocks (see lease_balancer.hpp).
#include <algorithm>
#include <cstddef>
#include <optional>
#include <span>
#include <utility>

#include "cluster/control/leases/lease_balancer.hpp"

namespace concerto {
namespace {

/// Shorter times mostly reflect the operating system's scheduler, so passes are accumulated until they take this long.
constexpr double kShortestTimedSeconds = 0.01;
/// The initial speed estimate needs this many steps and the fraction `kShareOfEstimate` of a pass over the worker's
/// blocks, or else a whole pass. With deadlines, it needs this many steps and `watched_sweeps_` sweeps.
constexpr std::size_t kStepsOfEstimate = 3;
constexpr double kShareOfEstimate = 0.15;
constexpr int kManyWorkers = 8;

}  // namespace

std::optional<SpeedReport> SpeedMeter::step_done(const Membership& record, SweepClock sweep,
                                                 std::span<const BlockId> blocks, double seconds) {
  if (std::exchange(record_, record.epoch) != record.epoch) {
    tables_ = {};
    for (BlockId b = 0; b < work_.blocks.size(); ++b) {
      if (!work_.blocks[b].has_many_writers && record.places[b].owner != self_) continue;
      tables_[static_cast<std::size_t>(work_.blocks[b].table)].whole += static_cast<double>(work_.weights[b]);
    }
    is_estimating_ = record.epoch == 1;
    // Deadlines absorb a brief delay, so a worker counts as slow only after a whole slow sweep. With many workers, one
    // of them is often slow for a sweep by chance, so two sweeps are observed.
    watched_sweeps_ = std::ssize(record.members) - std::ranges::count(record.members, 0U) < kManyWorkers ? 1 : 2;
    if (record.epoch > 1) return std::nullopt;  // The step may have begun under the previous assignment of blocks.
  }
  const ReplicatedBlock& first = work_.blocks[blocks.front()];
  Table& table = tables_[static_cast<std::size_t>(first.table)];
  if (table.whole == 0.0) return std::nullopt;
  if (table.sweep != sweep && !has_deadlines_) table.pass = {};
  // A worker that misses deadlines never completes a pass, so its speed is measured on a partial pass.
  const bool was_cut_off = std::exchange(table.sweep, sweep) != sweep && table.pass.work > 0.0;
  double work = 0.0;
  for (const BlockId b : blocks) work += static_cast<double>(work_.weights[b]);
  table.pass = {table.pass.work + work, table.pass.seconds + seconds};

  const Side owned = first.has_many_writers ? Side::kUsers : first.table;
  first_seconds_ += seconds;
  if (const auto cost = estimate(table, seconds / work)) {
    // With deadlines, workers may have been timed on different matrices. Scale every estimate to the item matrix, so
    // that they are comparable.
    const double items = tables_[static_cast<std::size_t>(Side::kItems)].whole;
    if (has_deadlines_ && items > 0.0) return SpeedReport{record_, Side::kItems, *cost * items, true};
    return SpeedReport{record_, owned, *cost * table.whole, true};
  }
  if (table.pass.work < table.whole && !was_cut_off) return std::nullopt;
  const Timed pass = std::exchange(table.pass, was_cut_off && work < table.whole ? Timed{work, seconds} : Timed{});
  table.unreported = {table.unreported.work + pass.work, table.unreported.seconds + pass.seconds};
  if (table.unreported.seconds < kShortestTimedSeconds) return std::nullopt;
  const Timed timed = std::exchange(table.unreported, {});
  return SpeedReport{record_, owned, timed.seconds * table.whole / timed.work, false};
}

std::optional<double> SpeedMeter::estimate(const Table& table, double cost) {
  if (!is_estimating_) return std::nullopt;
  first_costs_.push_back(cost);
  const bool is_long_enough = first_seconds_ >= kShortestTimedSeconds;
  const bool has_seen_enough =
      first_costs_.size() >= kStepsOfEstimate && table.pass.work >= kShareOfEstimate * table.whole;
  const bool is_due = has_deadlines_ ? table.sweep > watched_sweeps_ && first_costs_.size() >= kStepsOfEstimate
                                     : table.pass.work >= table.whole || (is_long_enough && has_seen_enough);
  if (!is_due) return std::nullopt;
  is_estimating_ = false;
  // Use the median, because the first step runs with cold caches.
  std::ranges::sort(first_costs_);
  const double median = first_costs_[(first_costs_.size() - 1) / 2];
  return is_long_enough && median > 0.0 ? std::optional(median) : std::nullopt;
}

}  // namespace concerto
