// Weights that fall with age: an entry as old as the half-life counts half as much as the newest one.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "concerto/data/reader.hpp"

#include "data/outliers/capping.hpp"
#include "data/text/time_scale.hpp"

namespace concerto::data {

/// Multiplies `values`, one for each time of `ratings`, or puts weights there where there are none. TimeScale finds the
/// unit of the times, or throws. `half_life_seconds` is above 0.
///
/// Among at least `least_for_outliers` times, a few that lie far after all others count as the newest of those others.
/// They are returned. `reference` gets the time in seconds from which the ages were measured.
Outliers weigh_by_age(const RawRatings& ratings, double half_life_seconds, std::size_t least_for_outliers,
                      std::vector<float>& values, std::optional<double>* reference = nullptr);

/// The same for the histories of users who are folded in. A single user may well return after a long time.
Outliers weigh_histories_by_age(const RawRatings& histories, double half_life_seconds, std::vector<float>& values,
                                std::optional<double>* reference = nullptr);

/// The last step of weigh_by_age, for a column that is processed in batches.
struct AgeWeights {
  TimeScale scale;
  double half_life_seconds;
  double newest;  ///< The newest ordinary time, which has the weight 1.
  double last;
  IdText id_text;
  Outliers outliers{};

  void apply(const RawRatings& ratings, std::vector<float>& values);
};

/// Training data with fewer interactions has no outliers among its times.
inline constexpr std::size_t kLeastForLateTimes = 50;

}  // namespace concerto::data
