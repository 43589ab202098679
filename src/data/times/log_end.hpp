// Finds the time at which an interaction log really ends. Pre-orders and wrong clocks give a few lines later
// timestamps. These late lines are treated as happening at the end.
//
// Up to 1 % of the lines can be late, or up to three lines in a small log. They must reach more than a week beyond the
// end (three days in a short log), and follow either a long gap or a sudden drop to a twentieth of the activity. A log
// that thins out gradually has neither. If at least a typical day's activity follows, and it averages at least a
// twentieth of the earlier rate, the log has only resumed after a pause, and these lines are not late.
#pragma once

#include <array>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "data/outliers/capping.hpp"
#include "data/times/time_batches.hpp"

namespace concerto::data {

inline constexpr double kDayInSeconds = 86'400.0;
inline constexpr double kWeekInSeconds = 7.0 * kDayInSeconds;
/// The time of an interaction without a timestamp, which is older than all others.
inline constexpr double kUndated = -9e12;

struct LogEnd {
  double seconds = kUndated;
  std::uint64_t last_week = 0;  ///< The number of lines in the week up to the end.
};

/// Limits how many lines can be classified as late.
struct LateLineLimits {
  double share = 0.01;
  std::uint64_t least_lines = 50;  ///< A log with fewer lines ends at its latest timestamp.
};

/// Counts the lines of a log in each hour. The result depends neither on the order of the lines nor on how a team
/// divides them.
class HourlyCounts {
 public:
  struct Hour {
    double seconds = kUndated;  ///< The latest time in the hour.
    std::int64_t time = 0;      ///< The latest time in the hour, in the column's original unit.
    std::uint64_t lines = 0;
  };

  HourlyCounts(const TimeBatches& times, const TimeScale& scale);
  explicit HourlyCounts(std::span<const double> seconds, const Team& team = {});

  [[nodiscard]] bool empty() const noexcept { return hours_.empty(); }
  /// Return the last hour of all lines, and the last hour of the lines that are not late. Both require at least one
  /// line with a timestamp.
  [[nodiscard]] const Hour& last() const noexcept { return hours_.back(); }
  [[nodiscard]] const Hour& last_non_late_hour(const LateLineLimits& late = {}) const;
  /// Returns the end of the log. Its time is `kUndated` if no line has a timestamp.
  [[nodiscard]] LogEnd end(const LateLineLimits& late = {}) const;

 private:
  class Collector;
  void finish(const Collector& own, const Team& team);
  /// Returns the number of lines in the hours whose latest time is at most `seconds`.
  [[nodiscard]] double lines_until(double seconds) const;

  std::vector<Hour> hours_;                      // The hours that have lines, in ascending order.
  std::vector<std::uint64_t> cumulative_lines_;  // The cumulative number of lines up to and including each hour.
};

/// Replaces late timestamps by the end of the log, a batch at a time. Does nothing if `TimeScale` cannot convert one of
/// the timestamps.
class LateTimes {
 public:
  LateTimes(const TimeBatches& times, IdFormatter id_text, const LateLineLimits& late = {});

  [[nodiscard]] bool has_late_times() const noexcept { return end_.seconds < last_; }
  void cap(std::span<const std::uint32_t> users, std::span<const std::uint32_t> items, std::span<std::int64_t> times);
  /// Describes the late timestamps that `cap` has replaced on all members of the team.
  [[nodiscard]] Outliers outliers(const Team& team = {}) const;

 private:
  std::optional<TimeScale> scale_;
  IdFormatter id_text_;
  HourlyCounts::Hour end_;
  double last_ = kUndated;
  Outliers outliers_;
  std::array<std::uint32_t, 2> ids_{};  ///< The user and the item of the latest interaction.
};

/// Replaces the late timestamps in `times` by the end of the log, and returns a description of them. `times` must be
/// the timestamps of `lines` or a copy of them.
Outliers cap_late_times(const RawRatings& lines, std::span<std::int64_t> times, const LateLineLimits& late = {});

}  // namespace concerto::data
