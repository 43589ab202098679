// Detects the unit of a column of times. The unit is needed to compute ages and periods, or to show times as dates, but
// not to order them.
#pragma once

#include <cstdint>
#include <span>
#include <string>

namespace concerto::data {

/// Converts the numbers of one column, as `finalize_times` leaves them, to seconds. They may be seconds since 1970 or a
/// finer unit, compact dates such as 20240101 and 20240101103000, or day numbers such as a spreadsheet's 45292.5.
class TimeScale {
 public:
  /// Chooses the unit that fits 90% of the times. Throws Error{kBadInput} if they are small numbers in an unknown unit,
  /// whose range as seconds would be too short for `half_life_seconds` to have an effect.
  TimeScale(std::span<const std::int64_t> times, double half_life_seconds, const char* key = "model.half_life");
  /// Chooses the unit without a half-life to check it against. Small numbers in an unknown unit are taken as seconds.
  explicit TimeScale(std::span<const std::int64_t> times) : TimeScale(times, 0.0, "data.columns.time") {}

  /// Converts a time to seconds since an origin that is the same for the whole column. A missing time is earlier than
  /// all others. Throws Error{kBadInput} if the column has compact dates and `time` is positive but not a valid date.
  [[nodiscard]] double seconds(std::int64_t time) const;
  /// Returns whether `seconds` accepts `time`.
  [[nodiscard]] bool is_valid(std::int64_t time) const noexcept;
  /// Formats a result of `seconds` as a date, or as a day number if the column has day numbers.
  [[nodiscard]] std::string text(double seconds) const;
  /// Whether `seconds` counts from 1970. The origin of day numbers is unknown.
  [[nodiscard]] bool has_dates() const noexcept { return unit_ == Unit::kSince1970 || unit_ == Unit::kCompactDate; }
  [[nodiscard]] bool is_unix_time() const noexcept { return unit_ == Unit::kSince1970; }

 private:
  enum class Unit : std::uint8_t { kSince1970, kCompactDate, kDay, kMillionthOfDay };
  Unit unit_ = Unit::kSince1970;
  const char* key_;  // The configuration key that errors name.
};

/// Returns whether `number` is a plausible day number. The range covers 1927 to 2119 in spreadsheet serial dates, and
/// 1997 onwards in days since 1970.
[[nodiscard]] constexpr bool is_day_number(std::int64_t number) noexcept {
  return number >= 10'000 && number < 80'000;
}

}  // namespace concerto::data
