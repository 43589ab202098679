// The end of a log. Pre-orders and wrong clocks put a few lines after it, and these count as happening at the end.
//
// Up to 1 % of the lines can be late. They must reach more than a week beyond the end (three days in a short log), and
// follow either a long gap or a sudden drop to a twentieth of the activity. A log that thins out has neither. A log
// that resumes after a pause has a usual day of activity after it.
#pragma once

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

/// How many lines may be late.
struct LateShare {
  double share = 0.01;
  std::uint64_t least_lines = 50;  ///< A shorter log ends with its last line.
};

/// Counts the lines of each hour. The result depends neither on their order nor on how a team divides them.
class HourlyCounts {
 public:
  struct Hour {
    double seconds = kUndated;  ///< The latest time in the hour.
    std::int64_t time = 0;      ///< The same time as the column has it.
    std::uint64_t lines = 0;
  };

  HourlyCounts(const TimeBatches& times, const TimeScale& scale);
  explicit HourlyCounts(std::span<const double> seconds, const Team& team = {});

  [[nodiscard]] bool empty() const noexcept { return hours_.empty(); }
  /// These need at least one line with a timestamp.
  [[nodiscard]] const Hour& last() const noexcept { return hours_.back(); }
  [[nodiscard]] const Hour& last_ordinary(const LateShare& late = {}) const;
  /// The result is undated if all lines are.
  [[nodiscard]] LogEnd end(const LateShare& late = {}) const;

 private:
  class Collector;
  void finish(const Collector& own, const Team& team);
  /// Counts the lines up to a time.
  [[nodiscard]] double until(double seconds) const;

  std::vector<Hour> hours_;             // ascending
  std::vector<std::uint64_t> at_most_;  // the lines up to and including each hour
};

/// Moves late times to the end of the log, a batch at a time. It leaves times of an unclear unit alone.
class LateTimes {
 public:
  LateTimes(const TimeBatches& times, IdText id_text, const LateShare& late = {});

  [[nodiscard]] bool are_there() const noexcept { return end_.seconds < last_; }
  void cap(std::span<const std::uint32_t> users, std::span<const std::uint32_t> items, std::span<std::int64_t> times);
  /// Describes the times that the members have met in `cap`.
  [[nodiscard]] Outliers outliers(const Team& team = {}) const;

 private:
  std::optional<TimeScale> scale_;
  IdText id_text_;
  HourlyCounts::Hour end_;
  double last_ = kUndated;
  Outliers outliers_;
};

/// Does the same for `times`, which are those of `lines` or a copy of them.
Outliers cap_late_times(const RawRatings& lines, std::span<std::int64_t> times, const LateShare& late = {});

}  // namespace concerto::data
