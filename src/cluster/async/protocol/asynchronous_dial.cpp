// How an asynchronous node applies a change of its consistency setting, and how it counts epochs after skipping sweeps.
#include <algorithm>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "cluster/async/protocol/asynchronous.hpp"
#include "cluster/planted/level_change_bugs.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

/// The fewest sweeps worth skipping. Workers that keep pace with each other may appear to be one sweep apart.
constexpr SweepClock kShortestSkip = 2;
/// The number of skipped sweeps is rounded to a multiple of 1 divided by this value. A power of two keeps sums of such
/// numbers exact, which matters because both the last sweep and the end of the run are derived from them.
constexpr double kPartsOfSkippedSweep = 65'536.0;

}  // namespace

SweepClock AsynchronousNode::highest_begun() const noexcept {
  SweepClock begun = begun_;
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (!options_.is_adding) begun = std::max(begun, replicator_.clock(b));
    if (!blocks_[b].has_many_writers) continue;
    for (const FrontierEntry& writer : replicator_.frontier(b)) begun = std::max(begun, writer.clock);
  }
  return begun;
}

SweepClock AsynchronousNode::hold_before(SweepClock clock) {
  const SweepClock begun = highest_begun();
  if (begun < clock) hold_ = clock;
  return begun;
}

SweepClock AsynchronousNode::hold_soon(SweepClock earliest) {
  SweepClock sweep = std::max({earliest, highest_begun() + 1, history_.last().first});
  std::uint64_t work = 0;
  std::uint64_t left = 0;
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (!is_mine_to_do(b)) continue;
    work += options_.weights[b];
    if (due(b) < sweep) left += options_.weights[b];
  }
  if (2 * left < work && !waits_for_) ++sweep;
  if (!planted(LevelChangeBug::kCountWhileHeld)) held_progress_ = progress();
  hold_ = sweep;
  return sweep;
}

std::optional<double> AsynchronousNode::skipped_by_change_at(SweepClock sweep) const {
  if (phase_ != RunPhase::kTraining || is_asked_to_end_) return std::nullopt;
  if (options_.has_deadlines) return sweep <= last_sweep() ? std::optional(0.0) : std::nullopt;
  DialHistory skipping = history_;
  skipping.append(sweep, setting(), 1.0);
  SweepClock lowest = sweep;
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (blocks_[b].is_read_by_all) lowest = std::min(lowest, replicator_.clock(b));
  }
  const bool skips = is_unbounded() && skipping.skips_after(lowest) >= history_.skips_after(lowest) + kShortestSkip &&
                     !planted(LevelChangeBug::kReplayLaggards);
  const double exact = skips ? mean_clock(skipping) - mean_clock(history_) : 0.0;
  const double skipped = std::round(exact * kPartsOfSkippedSweep) / kPartsOfSkippedSweep;
  const bool is_reached = sweep <= options_.epochs + std::ceil(history_.last().skipped + skipped);
  if (!is_reached && !planted(LevelChangeBug::kAcceptLateRequest)) return std::nullopt;
  return skipped;
}

void AsynchronousNode::change_setting(const DialChange& change, AsynchronousEffects& out) {
  history_.append(change.sweep, change.wish.setting, change.skipped);
  std::ranges::fill(shifts_, 0);
  round_ = 0;
  waits_for_.reset();
  release(out);
}

void AsynchronousNode::release(AsynchronousEffects& out) {
  hold_.reset();
  held_progress_.reset();
  is_held_up_ = false;
  go_on(out);
}

double AsynchronousNode::mean_clock(const DialHistory& history) const noexcept {
  const auto ranks = static_cast<Rank>(record_.members.size());
  double done = 0.0;
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    double sum = 0.0;
    std::uint32_t writers = 0;
    const auto count = [&](SweepClock clock) {
      sum += clock + (blocks_[b].max_lag ? 0 : history.skips_after(clock));
      ++writers;
    };
    if (!options_.is_adding) {
      count(replicator_.clock(b));
    } else if (blocks_[b].has_many_writers) {
      for (Rank w = 0; w < ranks; ++w) {
        if (record_.has(w) && replicator_.is_writer(b, w)) count(replicator_.frontier(b)[w].clock);
      }
    }
    if (writers > 0) done += static_cast<double>(options_.weights[b]) * (sum / writers);
  }
  return total_weight_ == 0 ? options_.epochs : done / static_cast<double>(total_weight_);
}

double AsynchronousNode::progress() const noexcept {
  if (options_.has_deadlines) return epoch_of(position_.sweep()) - (position_.table() == Side::kItems ? 1.0 : 0.5);
  // Progress is frozen while this worker waits for a change of the setting. Other workers may already have applied the
  // change, so their clocks may include skipped sweeps that are unknown here.
  if (held_progress_) return *held_progress_;
  if (planted(LevelChangeBug::kCountSkippedSweeps)) return mean_clock(history_);
  return std::max(0.0, mean_clock(history_) - history_.last().skipped);
}

SweepClock AsynchronousNode::epoch_of(SweepClock clock) const noexcept {
  // The first epoch is never repeated, because solvers start from scratch in it.
  if (options_.has_deadlines) return std::max(std::min(clock, 2U), lag_of(clock, position_.missed_epochs()));
  // Look up the setting of `clock + 1`, because at a change of the setting, lagging workers skip ahead to the sweep
  // just before the change.
  const auto skipped = static_cast<SweepClock>(std::ceil(history_.at(clock + 1).skipped));
  return clock - std::min(clock, skipped);
}

SweepClock AsynchronousNode::last_sweep() const noexcept {
  const SweepClock planned =
      options_.epochs + position_.missed_epochs() + static_cast<SweepClock>(std::ceil(history_.last().skipped));
  return position_.closing > 0 ? std::min(planned, position_.closing) : planned;
}

}  // namespace concerto
