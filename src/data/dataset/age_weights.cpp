// Ages in seconds from times of any unit.
#include "data/dataset/age_weights.hpp"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <functional>
#include <utility>

#include "concerto/base/check.hpp"

namespace concerto::data {

Outliers weigh_by_age(const RawRatings& ratings, double half_life_seconds, std::size_t least_for_outliers,
                      std::vector<float>& values, std::optional<double>* reference) {
  const std::vector<std::int64_t>& times = ratings.times;
  CONCERTO_CHECK(half_life_seconds > 0.0 && (values.empty() || times.empty() || values.size() == times.size()),
                 "a value for each time");
  if (times.empty()) return {};
  AgeWeights weights(TimeBatches::of(times), half_life_seconds, least_for_outliers, id_text_of(ratings));
  weights.apply(ratings, values);
  if (reference != nullptr) *reference = weights.newest();
  return weights.outliers({});
}

AgeWeights::AgeWeights(const TimeBatches& times, double half_life_seconds, std::size_t least_for_outliers,
                       IdText id_text)
    : scale_(times.sample(), half_life_seconds), half_life_seconds_(half_life_seconds), id_text_(std::move(id_text)) {
  const LargestNumbers latest = times.latest(scale_);
  last_ = latest.descending().front();
  newest_ = times.total < least_for_outliers ? last_ : newest_ordinary_time(latest, times.total, half_life_seconds);
}

void AgeWeights::apply(const RawRatings& ratings, std::vector<float>& values) {
  const std::vector<std::int64_t>& times = ratings.times;
  if (values.empty()) values.assign(times.size(), 1.0F);
  for (std::size_t i = 0; i < times.size(); ++i) {
    const double seconds = in_seconds(scale_, times[i]);
    values[i] *= static_cast<float>(std::exp2(std::min(seconds - newest_, 0.0) / half_life_seconds_));
    if (seconds <= newest_) continue;
    ++outliers_.count;
    if (seconds < last_ || !outliers_.extreme.empty()) continue;
    outliers_ = {outliers_.count,
                 "timestamp",
                 scale_.text(last_),
                 id_text_(Side::kUsers, ratings.users.values[i]),
                 id_text_(Side::kItems, ratings.items.values[i]),
                 "the newest of which is " + scale_.text(newest_)};
    if (const std::string number = std::to_string(times[i]); number != outliers_.extreme && scale_.is_unix_time()) {
      outliers_.extreme += " (" + number + ")";
    }
  }
}

Outliers AgeWeights::outliers(const Team& team) const {
  Outliers late = outliers_;
  late.count = team.sum(late.count);
  if (late.count == 0) return late;
  const std::size_t first = team.least(late.extreme.empty() ? team.size() : team.index());
  for (std::string* text : {&late.column, &late.extreme, &late.user, &late.item, &late.others})
    *text = team.gather(*text).at(first);
  return late;
}

Outliers weigh_histories_by_age(const RawRatings& histories, double half_life_seconds, std::vector<float>& values,
                                std::optional<double>* reference) {
  const std::vector<std::uint32_t>& users = histories.users.values;
  const bool has_several = std::ranges::adjacent_find(users, std::ranges::not_equal_to()) != users.end();
  return weigh_by_age(histories, half_life_seconds, has_several ? 10 : 1000, values, reference);
}

}  // namespace concerto::data
