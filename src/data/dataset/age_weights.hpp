// Weights that fall with age: an entry as old as the half-life counts half as much as the newest one.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "concerto/data/reader.hpp"

#include "data/times/log_end.hpp"

namespace concerto::data {

/// Measures ages from the end of a column of times, which may be processed in batches.
class AgeWeights {
 public:
  /// `times` must not be empty. TimeScale finds their unit, or throws.
  AgeWeights(const TimeBatches& times, double half_life_seconds, const LateShare& late = {});
  /// For the histories of users who are folded in, which must have times.
  [[nodiscard]] static AgeWeights of_histories(const RawRatings& histories, double half_life_seconds);

  /// Multiplies `values`, or fills them with the weights if they are empty. With `keeps_marks`, the values keep the
  /// marks of EventWeights::is_shown.
  void apply(std::span<const std::int64_t> times, std::vector<float>& values, bool keeps_marks = false) const;
  /// Returns the time in seconds that has the weight 1.
  [[nodiscard]] double newest() const noexcept { return newest_; }

 private:
  TimeScale scale_;
  double half_life_seconds_;
  double newest_;
};

/// Applies such weights to the histories of users who are folded in, and returns the late times among them.
Outliers weigh_histories_by_age(const RawRatings& histories, double half_life_seconds, std::vector<float>& values,
                                bool keeps_marks = false);

}  // namespace concerto::data
