// The settings of a run by sweep, and what their changes do to clocks.
//
// Where nothing bounds the lag, clocks drift apart. If the ranks that are behind had to replay every sweep before a
// change, all others would wait for that. So they *skip*: their next update counts as the last sweep before the change.
// From then on clocks are ahead of the epochs that were really done, by a mean that the change records.
#pragma once

#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/node/dial.hpp"
#include "concerto/replication/level.hpp"
#include "concerto/replication/version.hpp"

namespace concerto {

/// The level at which `table` is read: strong where either table is.
[[nodiscard]] TableLevel level_of_reads(const DialSetting& setting, Side table) noexcept;

/// Each question costs the number of changes after the clock that it names.
class DialHistory {
 public:
  /// The sweeps under one setting.
  struct Period {
    SweepClock first = 0;
    DialSetting setting;
    double skipped = 0.0;  ///< sweeps, in the mean over blocks, in all periods before
  };

  explicit DialHistory(const DialSetting& start) : periods_{{0, start, 0.0}} {}
  /// `skipped`: as DialChange's.
  void append(SweepClock first, const DialSetting& setting, double skipped);

  [[nodiscard]] const Period& at(SweepClock clock) const noexcept;
  [[nodiscard]] const Period& last() const noexcept { return periods_.back(); }
  /// The sweep that follows `clock`.
  [[nodiscard]] SweepClock next(SweepClock clock) const noexcept;
  /// How many of the sweeps after `clock` are skipped.
  [[nodiscard]] SweepClock skips_after(SweepClock clock) const noexcept;

 private:
  std::vector<Period> periods_;
};

}  // namespace concerto
