// Attributes the gaps between steps and the durations of sweeps to level changes (see dial_meter.hpp).
#include "cluster/control/dial/dial_meter.hpp"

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
std::optional<SweepSpeed> mean_sweep_speed(std::span<const DialMeasure> by_rank, SweepTimes DialMeasure::*side) {
  double ranks = 0.0;
  double rates = 0.0;
  double shares = 0.0;
  for (const DialMeasure& measure : by_rank) {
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

void DialMeter::step_begins(SweepClock sweep, Moment at) {
  const auto is_reached = [&] { return !now_.ordered.empty() && now_.ordered.front().sweep <= sweep; };
  if (std::exchange(now_.is_held_up, false) || is_reached()) {
    now_.stood_still += at.seconds - now_.step_ended.value_or(at.seconds);
  }
  if (!now_.step_ended || is_reached()) now_.sweep_began = at;
  for (; is_reached(); now_.ordered.pop_front()) {
    if (!now_.step_ended && sweep > 1) continue;  // A joining worker also learns of changes that are long past.
    DialMeasure& measure = measures_[now_.holds.emplace(now_.ordered.front().roster)];
    measure.cost_seconds = std::exchange(now_.stood_still, 0.0);
    for (const SweepTimes& one : std::exchange(now_.recent, {})) add_sweeps(one, measure.before);
  }
}

void DialMeter::step_ends(bool ends_sweep, Moment at) {
  now_.step_ended = at.seconds;
  if (!ends_sweep) return;
  const Moment began = std::exchange(now_.sweep_began, at);
  now_.recent.push_back({1, at.seconds - began.seconds, at.blocked_seconds - began.blocked_seconds});
  if (now_.recent.size() > kSweepsOfEffect) {
    now_.recent.pop_front();
  } else if (now_.holds) {
    add_sweeps(now_.recent.back(), measures_[*now_.holds].after);
  }
}

DialMeasure DialMeter::measure(std::uint32_t roster) const {
  const auto found = measures_.find(roster);
  return found == measures_.end() ? DialMeasure{} : found->second;
}

void add_measures(std::span<const DialMeasure> by_rank, DialChangeFacts& facts) {
  double ranks = 0.0;
  double costs = 0.0;
  for (const DialMeasure& measure : by_rank) {
    if (measure.cost_seconds < 0.0) continue;
    ranks += 1.0;
    costs += measure.cost_seconds;
  }
  facts.cost_seconds = ranks > 0.0 ? costs / ranks : 0.0;
  facts.before = mean_sweep_speed(by_rank, &DialMeasure::before);
  facts.after = mean_sweep_speed(by_rank, &DialMeasure::after);
}

}  // namespace concerto
