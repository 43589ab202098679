// How long a rank takes for its blocks (see lease_balancer.hpp).
#include <algorithm>
#include <cstddef>
#include <optional>
#include <span>
#include <utility>

#include "concerto/node/lease_balancer.hpp"

namespace concerto {
namespace {

/// Shorter times say more of the scheduler than of the rank: passes are added up until they have taken so long.
constexpr double kShortestTimedSeconds = 0.01;
/// An estimate rests on so many steps and this part of a pass, or on the whole.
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
    // Deadlines absorb a passing delay, so a worker must be slow for a whole sweep. Among many, one often is by chance.
    watched_sweeps_ = std::ssize(record.members) - std::ranges::count(record.members, 0U) < kManyWorkers ? 1 : 2;
    if (record.epoch > 1) return std::nullopt;  // the step may have begun with other blocks
  }
  const ReplicatedBlock& first = work_.blocks[blocks.front()];
  Table& table = tables_[static_cast<std::size_t>(first.table)];
  if (table.whole == 0.0) return std::nullopt;
  if (table.sweep != sweep && !has_deadlines_) table.pass = {};
  // A worker that misses deadlines completes no pass, so a part of one has to show its speed.
  const bool was_cut_off = std::exchange(table.sweep, sweep) != sweep && table.pass.work > 0.0;
  double work = 0.0;
  for (const BlockId b : blocks) work += static_cast<double>(work_.weights[b]);
  table.pass = {table.pass.work + work, table.pass.seconds + seconds};

  const Side owned = first.has_many_writers ? Side::kUsers : first.table;
  first_seconds_ += seconds;
  if (const auto cost = estimate(table, seconds / work)) {
    // All estimates must be for the same matrix, wherever the deadlines have sent this worker.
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
  // The median: the first step finds cold caches.
  std::ranges::sort(first_costs_);
  const double median = first_costs_[(first_costs_.size() - 1) / 2];
  return is_long_enough && median > 0.0 ? std::optional(median) : std::nullopt;
}

}  // namespace concerto
