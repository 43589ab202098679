// Recognizes the unit of a column of times from the magnitude and the digits of its numbers.
#include "table/text/time_scale.hpp"

#include <algorithm>
#include <chrono>
#include <limits>
#include <optional>

#include <fmt/chrono.h>
#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "table/text/times.hpp"

namespace concerto::data {
namespace {

constexpr double kSecondsPerDay = 86'400.0;
constexpr const char* kTimeUnitRemedy = "write the times as dates such as 2024-01-31, or as seconds since 1970";

/// Converts a number of the form YYYYMMDD, with any further digits as hhmmss, to seconds since 1970. The number of
/// digits varies even for one format, because `finalize_times` removes three trailing zeros if all times have them.
std::optional<double> compact_to_seconds(std::int64_t number) noexcept {
  constexpr std::int64_t kSmallestWithSeconds = 10'000'000'000'000;
  if (number < 10'000'000) return std::nullopt;
  const int first_year = number < 100'000'000 ? 1900 : 1970;
  while (number < kSmallestWithSeconds) number *= 10;
  while (number >= 10 * kSmallestWithSeconds) number /= 10;
  const auto take = [&number] {
    const auto part = static_cast<unsigned>(number % 100);
    number /= 100;
    return part;
  };
  const unsigned second = take();
  const unsigned minute = take();
  const unsigned hour = take();
  const std::chrono::day day(take());
  const std::chrono::month month(take());
  const std::chrono::year_month_day date{std::chrono::year(static_cast<int>(number)), month, day};
  if (number < first_year || number > 2100 || !date.ok() || hour > 23 || minute > 59 || second > 60)
    return std::nullopt;
  const auto days = std::chrono::sys_days(date).time_since_epoch().count();
  return kSecondsPerDay * static_cast<double>(days) + hour * 3600.0 + minute * 60.0 + second;
}

/// Returns whether `holds` is true for at least 90% of the positive times. Zero is ignored, because it often stands for
/// an unknown time.
template <class Holds>
bool holds_for_most_times(std::span<const std::int64_t> times, std::size_t positive, const Holds& holds) {
  std::size_t exceptions = 0;
  for (const std::int64_t time : times) {
    if (time > 0 && !holds(time) && 10 * ++exceptions > positive) return false;
  }
  return positive > 0;
}

/// Throws if the times are small numbers whose range in seconds is negligible compared with the half-life. Such numbers
/// probably have another unit, such as day 1 to 365, the month 202401 or the date 240131.
void reject_unclear_time_unit(std::span<const std::int64_t> times, double half_life_seconds, const char* key) {
  constexpr std::int64_t kLargestCount = 1'000'000;
  constexpr double kNoticeableShare = 0.01;
  std::int64_t earliest = std::numeric_limits<std::int64_t>::max();
  std::int64_t latest = 0;
  for (const std::int64_t time : times) {
    if (time >= kLargestCount) return;
    if (time < 0) continue;
    earliest = std::min(earliest, time);
    latest = std::max(latest, time);
  }
  if (earliest >= latest || static_cast<double>(latest - earliest) >= kNoticeableShare * half_life_seconds) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("the unit of the timestamps, which range from {} to {}, is unclear; {}", earliest, latest,
                          kTimeUnitRemedy),
              key);
}

}  // namespace

TimeScale::TimeScale(std::span<const std::int64_t> times, double half_life_seconds, const char* key) : key_(key) {
  const auto positive =
      static_cast<std::size_t>(std::ranges::count_if(times, [](std::int64_t time) { return time > 0; }));
  const auto are_most = [&](const auto& holds) { return holds_for_most_times(times, positive, holds); };
  if (are_most([](std::int64_t time) { return compact_to_seconds(time).has_value(); })) {
    unit_ = Unit::kCompactDate;
  } else if ((half_life_seconds >= kSecondsPerDay || half_life_seconds == 0.0) && are_most(is_day_number)) {
    unit_ = Unit::kDay;
  } else if (are_most([](std::int64_t time) { return is_day_number(time / kTicksPerSecond); })) {
    unit_ = Unit::kMillionthOfDay;
  } else {
    reject_unclear_time_unit(times, half_life_seconds, key);
  }
}

double TimeScale::seconds(std::int64_t time) const {
  constexpr auto kTicks = static_cast<double>(kTicksPerSecond);
  if (is_missing_time(time)) return static_cast<double>(kMissingTime) / kTicks;
  if (unit_ == Unit::kSince1970) return static_cast<double>(number_to_ticks(time)) / kTicks;
  if (unit_ == Unit::kDay) return static_cast<double>(time) * kSecondsPerDay;
  if (unit_ == Unit::kMillionthOfDay) return static_cast<double>(time) / kTicks * kSecondsPerDay;
  if (time <= 0) return static_cast<double>(kMissingTime) / kTicks;
  if (const std::optional<double> date = compact_to_seconds(time)) return *date;
  throw Error(ErrorCode::kBadInput,
              fmt::format("most timestamps are dates of the form YYYYMMDD, but {} is not; correct it, or {}", time,
                          kTimeUnitRemedy),
              key_);
}

bool TimeScale::is_valid(std::int64_t time) const noexcept {
  return unit_ != Unit::kCompactDate || time <= 0 || compact_to_seconds(time);
}

std::string TimeScale::text(double seconds) const {
  if (unit_ == Unit::kDay || unit_ == Unit::kMillionthOfDay) return fmt::format("{:.10g}", seconds / kSecondsPerDay);
  const auto whole = static_cast<std::time_t>(seconds);
  const std::tm date = fmt::gmtime(whole);
  const bool is_midnight = date.tm_hour + date.tm_min + date.tm_sec == 0;
  return is_midnight ? fmt::format("{:%Y-%m-%d}", date) : fmt::format("{:%Y-%m-%d %H:%M:%S}", date);
}

}  // namespace concerto::data
