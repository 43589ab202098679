// Parses the timestamps in files, which are numbers in any unit or calendar dates. All times of a column end up on the
// same scale.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/team.hpp"

namespace concerto {
struct DateHints;
}

namespace concerto::data {

/// The parsing functions below return times in ticks, which are microseconds.
inline constexpr std::int64_t kTicksPerSecond = 1'000'000;

/// The marker for a missing time. It is earlier than all real times, even after `finalize_times` has rescaled them.
inline constexpr std::int64_t kMissingTime = -9'000'000'000'000 * kTicksPerSecond;

/// Whether a time that `finalize_times` has converted was missing.
[[nodiscard]] constexpr bool is_missing_time(std::int64_t time) noexcept {
  return time == kMissingTime || time == kMissingTime / 1000 || time == kMissingTime / kTicksPerSecond;
}

/// The end of an error message about a field that `read_time` rejects.
inline constexpr const char* kNoTimestamp =
    "is not a timestamp (an integer, or a date such as 2021-01-31 in the years 1800 to 2199)";

/// Returns whether so few of all `lines` have an unreadable date that these lines are skipped rather than refused.
[[nodiscard]] constexpr bool are_few_bad_dates(std::uint64_t bad, std::uint64_t lines) noexcept {
  return 1000 * bad < lines;
}

/// Parses a numeric date into ticks since 1970, or returns nullopt. Accepts "2021-01-31", also with slashes or dots,
/// and dates with the year last, such as "31/01/2021" and "1/31/2021 8:26 PM". A time of day such as "10:20" or
/// "10:20:30.5" may follow after a space or "T", with an optional zone ("Z", "+02:00" or "CET", by default UTC).
///
/// A date with the year last may be returned as a packed `AmbiguousDate`, for which `finalize_times` decides whether
/// the day or the month is first.
[[nodiscard]] std::optional<std::int64_t> parse_date(std::string_view text) noexcept;

/// Converts a number of seconds since 1970 to ticks. A number that is too large for seconds is taken as milliseconds,
/// microseconds or nanoseconds.
[[nodiscard]] std::int64_t number_to_ticks(std::int64_t number) noexcept;

/// Parses a timestamp into ticks, or returns nullopt. Accepts the dates of `parse_date`, further forms such as
/// "31-Jan-21", "Jan 31, 2021" and "1/31/21", and numbers as described for `number_to_ticks`. Seconds may have
/// decimals.
[[nodiscard]] std::optional<std::int64_t> read_time(std::string_view text);

/// Converts a floating-point timestamp to ticks, with the same result as parsing its decimal text.
[[nodiscard]] std::optional<std::int64_t> read_time(double number);

/// Whether a cell is missing, or has the zero date of MySQL.
[[nodiscard]] bool is_missing_time_cell(std::string_view text) noexcept;

/// Whether microseconds since 1970 lie in the years 1800 to 2199.
[[nodiscard]] constexpr bool is_plausible_date(std::int64_t ticks) noexcept {
  return ticks >= -5'364'662'400 * kTicksPerSecond && ticks < 7'258'118'400 * kTicksPerSecond;
}

/// The ticks of a date in day-first and in month-first order. They differ for "03/04/2021", and one is unset for
/// "31/01/2021".
struct DateReadings {
  std::optional<std::int64_t> day_first;
  std::optional<std::int64_t> month_first;

  explicit operator bool() const noexcept { return day_first || month_first; }
};
/// Parses text that may or may not be a date, in both orders. Unlike `read_time`, it accepts a number only if it is a
/// Unix time or a compact date.
[[nodiscard]] DateReadings read_date_both_ways(std::string_view text);

/// Finalizes a whole column of parsed ticks in place. Resolves ambiguous dates, and converts the times to seconds, or
/// to milliseconds or microseconds if that precision is needed.
///
/// Returns the order in which it has read dates such as 03/04/2021, as a value of data.date_order, or an empty string
/// if there are none. Throws Error{kBadInput} with the location `file` if neither the dates nor `hints` determine it.
std::string finalize_times(std::vector<std::int64_t>& times, const std::string& file, const DateHints& hints);

/// A function that passes a whole column, piece by piece and in order, to a callback that may modify it.
using TimeBatchVisitor = std::function<void(const std::function<void(std::span<std::int64_t>)>&)>;
/// Finalizes a column of times like the overload for a vector. The column need not be in memory, and each worker of
/// `team` passes its own share.
std::string finalize_times(const TimeBatchVisitor& pieces, const std::string& file, const DateHints& hints,
                           const Team& team = {});

/// Returns whether `text` is a Unix time between 1985 and 2128, in seconds (with or without decimals) or in a finer
/// unit.
[[nodiscard]] bool is_unix_time(std::string_view text) noexcept;

/// Returns whether `text` is a compact date such as "20210131" or "20210131102030". Such dates sort correctly as
/// numbers.
[[nodiscard]] bool is_compact_date(std::string_view text) noexcept;

}  // namespace concerto::data
