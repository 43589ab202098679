// Implements the history of level changes (see dial_history.hpp). A lagging block that skips sweeps still runs the
// first and the last sweep of the period. The first one may have to wait for earlier sweeps at level strong.
#include "cluster/control/level_change/dial_history.hpp"

#include <algorithm>
#include <cstddef>

namespace concerto {

TableLevel level_of_reads(const DialSetting& setting, Side table) noexcept {
  const bool is_strong = setting.levels[0].level == Level::kStrong || setting.levels[1].level == Level::kStrong;
  return is_strong ? TableLevel{Level::kStrong, 0} : setting.levels[static_cast<std::size_t>(table)];
}

void DialHistory::append(SweepClock first, const DialSetting& setting, double skipped) {
  periods_.push_back({std::max(first, last().first), setting, last().skipped + skipped});
}

const DialHistory::Period& DialHistory::at(SweepClock clock) const noexcept {
  std::size_t i = periods_.size() - 1;
  while (periods_[i].first > clock) --i;
  return periods_[i];
}

SweepClock DialHistory::next(SweepClock clock) const noexcept {
  const Period* period = &at(clock);
  if (period == &last()) return clock + 1;
  const Period& following = period[1];
  return following.skipped > period->skipped ? std::max(clock + 1, following.first - 1) : clock + 1;
}

SweepClock DialHistory::skips_after(SweepClock clock) const noexcept {
  SweepClock skips = 0;
  for (std::size_t i = periods_.size() - 1; periods_[i].first > clock; --i) {
    const Period& before = periods_[i - 1];
    if (periods_[i].skipped > before.skipped) skips += lag_of(periods_[i].first, std::max(clock, before.first) + 2);
  }
  return skips;
}

}  // namespace concerto
