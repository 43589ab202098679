// Times as files write them: whole numbers of any unit, and calendar dates. Within a column all are on one scale.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "data/team/team.hpp"

namespace concerto::data {

/// What the functions below give for a second.
inline constexpr std::int64_t kTicksPerSecond = 1'000'000;

/// Before all others, also once `settle_times` was there.
inline constexpr std::int64_t kMissingTime = -9'000'000'000'000 * kTicksPerSecond;

/// Whether a time that `settle_times` has converted was missing.
[[nodiscard]] constexpr bool is_missing_time(std::int64_t time) noexcept {
  return time == kMissingTime || time == kMissingTime / 1000 || time == kMissingTime / kTicksPerSecond;
}

/// Ends messages about a field that `read_time` rejects.
inline constexpr const char* kNoTimestamp =
    "is not a timestamp (an integer, or a date such as 2021-01-31 in the years 1800 to 2199)";

/// "2021-01-31", also with slashes, with "10:20", "10:20:30" and a fraction behind a space or "T", and with a zone
/// ("Z", "+02:00"; else UTC); and the same with the year last, as in "31/01/2021" and "1/31/2021 8:26 PM". Nothing
/// where the text is no such date. Whether the day or the month is first in the latter, `settle_times` decides.
[[nodiscard]] std::optional<std::int64_t> parse_date(std::string_view text) noexcept;

/// A number of seconds since 1970, or of milli-, micro- or nanoseconds where it is too large for seconds.
[[nodiscard]] std::int64_t ticks_of(std::int64_t number) noexcept;

/// A time as files write it: a date, here also "31-Jan-21", "Jan 31, 2021" and "1/31/21", or a number of seconds since
/// 1970 (decimals count), or of milli-, micro- or nanoseconds where it is too large for seconds.
[[nodiscard]] std::optional<std::int64_t> read_time(std::string_view text);

/// The same for a number, with the decimals that a file would show.
[[nodiscard]] std::optional<std::int64_t> read_time(double number);

/// Whether a cell is missing, or has the zero date of MySQL.
[[nodiscard]] bool is_missing_time_cell(std::string_view text) noexcept;

/// Whether microseconds since 1970 lie in the years 1800 to 2199.
[[nodiscard]] constexpr bool is_plausible_date(std::int64_t ticks) noexcept {
  return ticks >= -5'364'662'400 * kTicksPerSecond && ticks < 7'258'118'400 * kTicksPerSecond;
}

/// The readings differ for "03/04/2021", and one is missing for "31/01/2021".
struct DateReadings {
  std::optional<std::int64_t> day_first;
  std::optional<std::int64_t> month_first;

  explicit operator bool() const noexcept { return day_first || month_first; }
};
/// Like `read_time`, for a text that may be anything. A number counts only if it is a Unix time or a compact date.
[[nodiscard]] DateReadings read_date_both_ways(std::string_view text);

/// Turns what was read of a whole column into seconds, or into the milli- or microseconds that it needs.
/// Error{kBadInput} naming `file` where dates such as 03/04/2021 may mean two days and no date of the column says
/// which, unless one reading puts all of them just after `end_of_log`. Returns a warning if that choice is doubtful.
std::string settle_times(std::vector<std::int64_t>& times, const std::string& file,
                         std::optional<double> end_of_log = {});

/// Shows all of a column, piece by piece and in order, to a function that may change it.
using TimePieces = std::function<void(const std::function<void(std::span<std::int64_t>)>&)>;
/// The same for a column that is not in memory, and of which each member of `team` has a share.
std::string settle_times(const TimePieces& pieces, const std::string& file, std::optional<double> end_of_log = {},
                         const Team& team = {});

/// A number that stands for a moment between 1985 and 2128, in seconds, with decimals or not, or in a finer unit.
[[nodiscard]] bool is_unix_time(std::string_view text) noexcept;

/// "20210131" or "20210131102030". As a number it has its place among others of its kind.
[[nodiscard]] bool is_compact_date(std::string_view text) noexcept;

}  // namespace concerto::data
