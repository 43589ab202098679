// The unit of a column of times. It matters only where ages are computed; splits and duplicates need only the order.
#pragma once

#include <cstdint>
#include <span>
#include <string>

namespace concerto::data {

/// Converts the numbers of one column, as `settle_times` leaves them, to seconds. They may be seconds since 1970 or a
/// finer unit, compact dates such as 20240101 and 20240101103000, or day numbers such as a spreadsheet's 45292.5.
class TimeScale {
 public:
  /// Chooses the unit that fits nine of ten times. Throws Error{kBadInput} if the numbers are small counts of an
  /// unknown unit, on which `half_life_seconds` would have no effect if they were seconds.
  TimeScale(std::span<const std::int64_t> times, double half_life_seconds, const char* key = "model.half_life");
  /// The same without a duration that the unit must suit. Small counts are then taken as seconds.
  explicit TimeScale(std::span<const std::int64_t> times) : TimeScale(times, 0.0, "data.columns.time") {}

  /// Seconds from an origin that is the same for the whole column. A missing time is earlier than all others. Throws
  /// Error{kBadInput} for a number among compact dates that is not a date.
  [[nodiscard]] double seconds(std::int64_t time) const;
  /// A result of `seconds` for people: a date, or a day number if the column has those.
  [[nodiscard]] std::string text(double seconds) const;
  /// Whether `seconds` counts from 1970. The origin of day numbers is unknown.
  [[nodiscard]] bool has_dates() const noexcept { return unit_ == Unit::kSince1970 || unit_ == Unit::kCompactDate; }
  [[nodiscard]] bool is_unix_time() const noexcept { return unit_ == Unit::kSince1970; }

 private:
  enum class Unit : std::uint8_t { kSince1970, kCompactDate, kDay, kMillionthOfDay };
  Unit unit_ = Unit::kSince1970;
  const char* key_;  // for errors
};

/// True for the numbers that spreadsheets give the days from 1927 to 2119, and for days since 1970 from 1997 on.
[[nodiscard]] constexpr bool is_day_number(std::int64_t number) noexcept {
  return number >= 10'000 && number < 80'000;
}

}  // namespace concerto::data
