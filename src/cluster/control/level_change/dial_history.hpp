// Records which setting applies to each sweep of a run, and how changes of the setting affect the sweep clocks.
//
// If staleness is unbounded, the workers' clocks drift apart. If lagging workers had to run every sweep before a
// change, all other workers would wait for them. Instead they *skip* sweeps, so that their next update counts as the
// last sweep before the change. From then on, the clocks are ahead of the epochs that were really trained. The change
// records the mean difference.
#pragma once

#include <vector>

#include "concerto/base/ids.hpp"

#include "cluster/control/level_change/dial.hpp"
#include "cluster/level.hpp"
#include "cluster/version.hpp"

namespace concerto {

/// Returns the level at which `table` is read. If either matrix is strong, both are read at level strong.
[[nodiscard]] TableLevel level_of_reads(const DialSetting& setting, Side table) noexcept;

/// The cost of a query is linear in the number of changes after the given clock.
class DialHistory {
 public:
  /// A range of consecutive sweeps with the same setting.
  struct Period {
    SweepClock first = 0;
    DialSetting setting;
    double skipped = 0.0;  ///< The number of sweeps skipped in all earlier periods, averaged over the blocks.
  };

  explicit DialHistory(const DialSetting& start) : periods_{{0, start, 0.0}} {}
  /// Starts a new period at sweep `first`. `skipped` is the `DialChange::skipped` of the change.
  void append(SweepClock first, const DialSetting& setting, double skipped);

  [[nodiscard]] const Period& at(SweepClock clock) const noexcept;
  [[nodiscard]] const Period& last() const noexcept { return periods_.back(); }
  /// Returns the sweep that follows `clock`, taking skips into account.
  [[nodiscard]] SweepClock next(SweepClock clock) const noexcept;
  /// Returns how many of the sweeps after `clock` are skipped.
  [[nodiscard]] SweepClock skips_after(SweepClock clock) const noexcept;

 private:
  std::vector<Period> periods_;
};

}  // namespace concerto
