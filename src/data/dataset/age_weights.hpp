// Weights that fall with age: an entry as old as the half-life counts half as much as the newest one.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "concerto/data/reader.hpp"

#include "data/dataset/time_batches.hpp"
#include "data/outliers/capping.hpp"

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

/// The steps of weigh_by_age, for a column that is processed in batches.
class AgeWeights {
 public:
  /// `times` must not be empty.
  AgeWeights(const TimeBatches& times, double half_life_seconds, std::size_t least_for_outliers, IdText id_text);

  void apply(const RawRatings& ratings, std::vector<float>& values);
  /// Returns the newest ordinary time, which has the weight 1.
  [[nodiscard]] double newest() const noexcept { return newest_; }
  /// Returns the outliers that the members have met in `apply`.
  [[nodiscard]] Outliers outliers(const Team& team) const;

 private:
  TimeScale scale_;
  double half_life_seconds_;
  IdText id_text_;
  double newest_ = 0.0;
  double last_ = 0.0;
  Outliers outliers_;
};

/// Training data with fewer interactions has no outliers among its times.
inline constexpr std::size_t kLeastForLateTimes = 50;

}  // namespace concerto::data
