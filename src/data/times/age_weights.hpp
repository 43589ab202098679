// Weights that decay exponentially with age. An interaction that is one half-life old counts half as much as the
// newest.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "data/times/log_end.hpp"
#include "table/reader.hpp"

namespace concerto::data {

/// Computes weights from ages, which are measured from the end of the log. The timestamps may be processed in batches.
class AgeWeights {
 public:
  /// `times` must not be empty. Throws the errors of `TimeScale`, for example if the times are small numbers in an
  /// unknown unit on which the half-life would have no effect.
  AgeWeights(const TimeBatches& times, double half_life_seconds, const LateLineLimits& late = {});
  /// Returns the weights for the histories of fold-in users, given the user and the timestamp of each line.
  [[nodiscard]] static AgeWeights for_histories(std::span<const std::uint32_t> users,
                                                std::span<const std::int64_t> times, double half_life_seconds);

  /// Multiplies `values` by the weights, or fills them with the weights if they are empty. If `keeps_marks` is set,
  /// each value keeps its `EventWeights::is_shown` bit.
  void apply(std::span<const std::int64_t> times, std::vector<float>& values, bool keeps_marks = false) const;
  /// Returns the time in seconds that has the weight 1.
  [[nodiscard]] double newest() const noexcept { return newest_; }

 private:
  TimeScale scale_;
  double half_life_seconds_;
  double newest_;
};

/// Applies age weights to the histories of fold-in users. Returns the timestamps that are outliers because they lie
/// after the end of the log.
Outliers weigh_histories_by_age(const RawRatings& histories, double half_life_seconds, std::vector<float>& values,
                                bool keeps_marks = false);

}  // namespace concerto::data
