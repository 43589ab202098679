// Ages in seconds from times of any unit.
#include "data/dataset/age_weights.hpp"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <functional>

#include "concerto/base/check.hpp"

#include "data/text/time_scale.hpp"

namespace concerto::data {

Outliers weigh_by_age(const RawRatings& ratings, double half_life_seconds, std::size_t least_for_outliers,
                      std::vector<float>& values, std::optional<double>* reference) {
  const std::vector<std::int64_t>& times = ratings.times;
  CONCERTO_CHECK(half_life_seconds > 0.0 && (values.empty() || times.empty() || values.size() == times.size()),
                 "a value for each time");
  if (times.empty()) return {};
  const TimeScale scale(times, half_life_seconds);
  LargestNumbers latest(times.size());
  for (const std::int64_t time : times) latest.add(scale.seconds(time));
  const double last = latest.descending().front();
  const double newest =
      times.size() < least_for_outliers ? last : newest_ordinary_time(latest, times.size(), half_life_seconds);
  AgeWeights weights{scale, half_life_seconds, newest, last, id_text_of(ratings)};
  weights.apply(ratings, values);
  if (reference != nullptr) *reference = newest;
  return weights.outliers;
}

void AgeWeights::apply(const RawRatings& ratings, std::vector<float>& values) {
  const std::vector<std::int64_t>& times = ratings.times;
  if (values.empty()) values.assign(times.size(), 1.0F);
  for (std::size_t i = 0; i < times.size(); ++i) {
    const double seconds = scale.seconds(times[i]);
    values[i] *= static_cast<float>(std::exp2(std::min(seconds - newest, 0.0) / half_life_seconds));
    if (seconds <= newest) continue;
    ++outliers.count;
    if (seconds < last || !outliers.extreme.empty()) continue;
    outliers = {outliers.count,
                "timestamp",
                scale.text(last),
                id_text(Side::kUsers, ratings.users.values[i]),
                id_text(Side::kItems, ratings.items.values[i]),
                "the newest of which is " + scale.text(newest)};
    if (const std::string number = std::to_string(times[i]); number != outliers.extreme && scale.is_unix_time()) {
      outliers.extreme += " (" + number + ")";
    }
  }
}

Outliers weigh_histories_by_age(const RawRatings& histories, double half_life_seconds, std::vector<float>& values,
                                std::optional<double>* reference) {
  const std::vector<std::uint32_t>& users = histories.users.values;
  const bool has_several = std::ranges::adjacent_find(users, std::ranges::not_equal_to()) != users.end();
  return weigh_by_age(histories, half_life_seconds, has_several ? 10 : 1000, values, reference);
}

}  // namespace concerto::data
