// Computes age weights from timestamps of any unit.
#include "data/times/age_weights.hpp"

#include <algorithm>
#include <cmath>

namespace concerto::data {
namespace {

/// Returns the limits for treating late timestamps as outliers. The history of a single user needs many more lines,
/// because one user may well return after a long time.
LateLineLimits late_time_limits(std::span<const std::uint32_t> users) {
  return {.least_lines = std::ranges::adjacent_find(users, std::ranges::not_equal_to()) != users.end() ? 10U : 1000U};
}

}  // namespace

AgeWeights AgeWeights::for_histories(std::span<const std::uint32_t> users, std::span<const std::int64_t> times,
                                     double half_life_seconds) {
  return {TimeBatches::from_span(times), half_life_seconds, late_time_limits(users)};
}

AgeWeights::AgeWeights(const TimeBatches& times, double half_life_seconds, const LateLineLimits& late)
    : scale_(times.sample(), half_life_seconds),
      half_life_seconds_(half_life_seconds),
      newest_(HourlyCounts(times, scale_).end(late).seconds) {}

void AgeWeights::apply(std::span<const std::int64_t> times, std::vector<float>& values, bool keeps_marks) const {
  if (values.empty()) values.assign(times.size(), 1.0F);
  for (std::size_t i = 0; i < times.size(); ++i) {
    const double age = std::max(newest_ - in_seconds(scale_, times[i]), 0.0);
    const float aged = values[i] * static_cast<float>(std::exp2(-age / half_life_seconds_));
    values[i] = keeps_marks ? EventWeights::marked(aged, EventWeights::is_shown(values[i])) : aged;
  }
}

Outliers weigh_histories_by_age(const RawRatings& histories, double half_life_seconds, std::vector<float>& values,
                                bool keeps_marks) {
  if (histories.times.empty()) return {};
  AgeWeights::for_histories(histories.users.values, histories.times, half_life_seconds)
      .apply(histories.times, values, keeps_marks);
  std::vector<std::int64_t> times = histories.times;
  return cap_late_times(histories, times, late_time_limits(histories.users.values));
}

}  // namespace concerto::data
