// Handles dates such as 03/04/2021 and 24/01/31, whose order of day, month and year can be determined only from the
// whole column.
#pragma once

#include <bit>
#include <chrono>
#include <cstdint>
#include <optional>

#include "table/text/times.hpp"

namespace concerto::data {

inline constexpr std::int64_t kTicksPerDay = 86400 * kTicksPerSecond;

/// Returns the start of a day in ticks since 1970, or nullopt for an invalid date. Years outside 1800 to 2199 are
/// invalid, because a text such as "1234-10-12" is more likely an article number.
[[nodiscard]] inline std::optional<std::int64_t> day_start_ticks(int year, int month, int day) noexcept {
  if (year < 1800 || year > 2199) return std::nullopt;
  const std::chrono::year_month_day date{std::chrono::year(year), std::chrono::month(static_cast<unsigned>(month)),
                                         std::chrono::day(static_cast<unsigned>(day))};
  if (!date.ok()) return std::nullopt;
  return std::chrono::sys_days(date).time_since_epoch().count() * kTicksPerDay;
}

/// A date whose year appears to come last, but whose order of day, month and year is not yet known. Until its whole
/// column has been read, the date is packed into one integer. That integer is at least `kBegin`, which is above all
/// real times.
struct AmbiguousDate {
  int first = 0;
  int second = 0;
  int year = 0;
  std::int64_t time_of_day = 0;  ///< In ticks. A time zone can put it between -1 and 2 days.
  bool is_short = false;         ///< Whether it is written like 21/01/31, so the year may be first after all.
  bool is_dotted = false;        ///< Whether the parts are separated by dots, in which case the month is never first.

  static constexpr std::int64_t kBegin = std::int64_t{1} << 62U;
  static constexpr int kRange = 32;

  [[nodiscard]] std::int64_t packed() const noexcept {
    const int date = ((year * kRange + first) * kRange + second) * 4 + (is_short ? 2 : 0) + (is_dotted ? 1 : 0);
    return kBegin + date * (3 * kTicksPerDay) + time_of_day + kTicksPerDay;
  }
  [[nodiscard]] static AmbiguousDate unpack(std::int64_t packed) noexcept {
    const auto code = static_cast<int>((packed - kBegin) / (3 * kTicksPerDay));
    const int date = code / 4;
    return {date / kRange % kRange, date % kRange,
            date / kRange / kRange, (packed - kBegin) % (3 * kTicksPerDay) - kTicksPerDay,
            code % 4 >= 2,          code % 2 == 1};
  }

  enum class Order : std::uint8_t { kDayFirst, kMonthFirst, kYearFirst };

  [[nodiscard]] std::optional<std::int64_t> time(Order order) const noexcept {
    const auto begin = order == Order::kYearFirst ? day_start_ticks(is_short ? 2000 + first : 0, second, year % 100)
                       : order == Order::kDayFirst || is_dotted ? day_start_ticks(year, second, first)
                                                                : day_start_ticks(year, first, second);
    return begin ? std::optional(*begin + time_of_day) : std::nullopt;
  }
};

/// Collects statistics that distinguish YY/MM/DD from DD/MM/YY. It relies on an interaction log having more distinct
/// days of the month than distinct years.
struct YearPositionEvidence {
  std::uint32_t firsts = 0;  ///< A bit for each value that occurs as the first part of a date.
  std::uint32_t months = 0;
  std::uint32_t lasts = 0;
  bool may_be_first = true;
  bool are_month_ends = true;  ///< Whether every first part, read as a day, is the last day of its month.

  void add(const AmbiguousDate& date) noexcept {
    are_month_ends = are_month_ends && date.time(AmbiguousDate::Order::kDayFirst) &&
                     !day_start_ticks(date.year, date.second, date.first + 1);
    may_be_first = may_be_first && date.time(AmbiguousDate::Order::kYearFirst);
    firsts |= 1U << date.first;
    months |= 1U << date.second;
    if (may_be_first) lasts |= 1U << (date.year % 100);
  }
  [[nodiscard]] bool is_year_first() const noexcept {
    constexpr int kMoreThanYears = 14;
    return may_be_first && std::popcount(lasts) >= std::max(kMoreThanYears, 3 * std::popcount(firsts));
  }
  [[nodiscard]] bool is_year_last() const noexcept {
    constexpr int kMostOfMonth = 25;
    const auto spread = [](std::uint32_t parts) { return 31 - std::countl_zero(parts) - std::countr_zero(parts); };
    if (!may_be_first) return true;
    // Monthly data has the first or the last day of each month, in consecutive years.
    const bool has_month_limits = are_month_ends ? std::popcount(firsts) > 1 : firsts == 2;
    if (has_month_limits && std::popcount(months) > 2 && spread(lasts) < std::popcount(lasts)) return true;
    // `lasts == 2` means that all dates end in 01. They could be monthly dates of the form YY/MM/01, so read the first
    // parts as days only if they cover most of a month.
    if (lasts == 2) return std::popcount(firsts) >= kMostOfMonth && firsts >> 28U != 0;
    if (spread(firsts) >= kMostOfMonth && spread(lasts) <= 1) return true;
    // More distinct first parts than last parts suggest that the day is first. But YY/MM/DD dates show the same pattern
    // if they use only a few days of each month. Their first parts are then years, which lie closer together than days
    // do.
    constexpr int kMostYears = 12;
    const bool may_be_days = std::popcount(firsts) >= kMostOfMonth || std::popcount(months) <= 2 ||
                             (spread(firsts) > kMostYears && spread(lasts) < 2 * std::popcount(lasts));
    return may_be_days && std::popcount(firsts) > std::popcount(lasts);
  }
  /// Returns whether it is implausible that the last part is the year, as it usually is in dates with dots. That is the
  /// case if there would be more than two distinct years, and more distinct years than distinct days.
  [[nodiscard]] bool is_year_last_implausible() const noexcept {
    return may_be_first && std::popcount(lasts) > std::max(std::popcount(firsts), 2);
  }
};

}  // namespace concerto::data
