// Ages in seconds from times of any unit.
#include "data/dataset/age_weights.hpp"

#include <algorithm>
#include <cmath>
#include <cstddef>

#include "concerto/base/check.hpp"

#include "data/text/time_scale.hpp"

namespace concerto::data {

void weigh_by_age(std::span<const std::int64_t> times, double half_life_seconds, std::vector<float>& values) {
  CONCERTO_CHECK(half_life_seconds > 0.0 && (values.empty() || values.size() == times.size()), "a value for each time");
  if (times.empty()) return;
  const TimeScale scale(times, half_life_seconds);
  const auto seconds_of = [&scale](std::int64_t time) { return scale.seconds(time); };
  const double newest = seconds_of(std::ranges::max(times, {}, seconds_of));
  if (values.empty()) values.assign(times.size(), 1.0F);
  for (std::size_t i = 0; i < times.size(); ++i) {
    values[i] *= static_cast<float>(std::exp2((seconds_of(times[i]) - newest) / half_life_seconds));
  }
}

}  // namespace concerto::data
