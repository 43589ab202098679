// Attributes the gaps between steps and the durations of sweeps to level changes (see level_change_meter.hpp).
#include "cluster/control/level_change/level_change_meter.hpp"

#include <utility>

namespace concerto {
namespace {

void add_sweeps(const SweepTimes& more, SweepTimes& sum) {
  sum.sweeps += more.sweeps;
  sum.seconds += more.seconds;
  sum.blocked_seconds += more.blocked_seconds;
}

/// Averages the workers' sweep rates rather than their sweep times, because an epoch is complete when the workers have
/// done one sweep on average.
std::optional<SweepSpeed> mean_sweep_speed(std::span<const LevelChangeMeasurement> by_rank,
                                           SweepTimes LevelChangeMeasurement::*side) {
  double ranks = 0.0;
  double rates = 0.0;
  double shares = 0.0;
  for (const LevelChangeMeasurement& measure : by_rank) {
    const SweepTimes& times = measure.*side;
    if (times.seconds <= 0.0) continue;
    ranks += 1.0;
    rates += static_cast<double>(times.sweeps) / times.seconds;
    shares += times.blocked_seconds / times.seconds;
  }
  if (ranks == 0.0) return std::nullopt;
  return SweepSpeed{ranks / rates, shares / ranks};
}

}  // namespace

void LevelChangeMeter::step_begins(SweepClock sweep, MeterReading at) {
  const auto is_reached = [&] {
    return !progress_.pending_changes.empty() && progress_.pending_changes.front().sweep <= sweep;
  };
  if (std::exchange(progress_.is_held_up, false) || is_reached()) {
    progress_.idle_seconds += at.seconds - progress_.step_ended.value_or(at.seconds);
  }
  if (!progress_.step_ended || is_reached()) progress_.sweep_began = at;
  for (; is_reached(); progress_.pending_changes.pop_front()) {
    if (!progress_.step_ended && sweep > 1) continue;  // A joining worker also learns of changes that are long past.
    progress_.current_change = progress_.pending_changes.front().roster;
    LevelChangeMeasurement& measure = measures_[*progress_.current_change];
    measure.cost_seconds = std::exchange(progress_.idle_seconds, 0.0);
    for (const SweepTimes& one : std::exchange(progress_.recent, {})) add_sweeps(one, measure.before);
  }
}

void LevelChangeMeter::step_ends(bool ends_sweep, MeterReading at) {
  progress_.step_ended = at.seconds;
  if (!ends_sweep) return;
  const MeterReading began = std::exchange(progress_.sweep_began, at);
  progress_.recent.push_back({1, at.seconds - began.seconds, at.blocked_seconds - began.blocked_seconds});
  if (progress_.recent.size() > kComparedSweeps) {
    progress_.recent.pop_front();
  } else if (progress_.current_change) {
    add_sweeps(progress_.recent.back(), measures_[*progress_.current_change].after);
  }
}

LevelChangeMeasurement LevelChangeMeter::measurement(std::uint32_t roster) const {
  const auto found = measures_.find(roster);
  return found == measures_.end() ? LevelChangeMeasurement{} : found->second;
}

void combine_level_measurements(std::span<const LevelChangeMeasurement> by_rank, LevelChangeFacts& facts) {
  double ranks = 0.0;
  double costs = 0.0;
  for (const LevelChangeMeasurement& measure : by_rank) {
    if (measure.cost_seconds < 0.0) continue;
    ranks += 1.0;
    costs += measure.cost_seconds;
  }
  facts.cost_seconds = ranks > 0.0 ? costs / ranks : 0.0;
  facts.before = mean_sweep_speed(by_rank, &LevelChangeMeasurement::before);
  facts.after = mean_sweep_speed(by_rank, &LevelChangeMeasurement::after);
}

}  // namespace concerto
