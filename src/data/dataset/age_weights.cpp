// Ages in seconds from times of any unit.
#include "data/dataset/age_weights.hpp"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <cstddef>

#include "concerto/base/check.hpp"

#include "data/text/times.hpp"

namespace concerto::data {
namespace {

/// 20210131 stands for a day where all times do; as seconds they would all lie in 1970.
bool are_compact_dates(std::int64_t earliest, std::int64_t latest) {
  constexpr std::int64_t kFirst = 1900'01'01;
  constexpr std::int64_t kLast = 2100'12'31;
  return earliest >= kFirst && latest <= kLast;
}

double seconds_of_date(std::int64_t date) {
  const std::chrono::year_month_day day{std::chrono::year(static_cast<int>(date / 10'000)),
                                        std::chrono::month(static_cast<unsigned>(date / 100 % 100)),
                                        std::chrono::day(static_cast<unsigned>(date % 100))};
  return 86'400.0 * static_cast<double>(std::chrono::sys_days(day).time_since_epoch().count());
}

double seconds_of_time(std::int64_t time) {
  return static_cast<double>(ticks_of(time)) / static_cast<double>(kTicksPerSecond);
}

}  // namespace

void weigh_by_age(std::span<const std::int64_t> times, double half_life_seconds, std::vector<float>& values) {
  CONCERTO_CHECK(half_life_seconds > 0.0 && (values.empty() || values.size() == times.size()), "a value for each time");
  if (times.empty()) return;
  const auto [earliest, latest] = std::ranges::minmax(times);
  const auto seconds_of = are_compact_dates(earliest, latest) ? seconds_of_date : seconds_of_time;
  const double newest = seconds_of(latest);
  if (values.empty()) values.assign(times.size(), 1.0F);
  for (std::size_t i = 0; i < times.size(); ++i) {
    values[i] *= static_cast<float>(std::exp2((seconds_of(times[i]) - newest) / half_life_seconds));
  }
}

}  // namespace concerto::data
