// Estimates means and their standard errors.
#pragma once

#include <algorithm>
#include <cmath>
#include <span>

#include "base/check.hpp"

namespace concerto {

struct MeanEstimate {
  double mean = 0.0;
  double standard_error = 0.0;
};

/// Estimates a mean from the sum of `count` values and the sum of their squares.
[[nodiscard]] inline MeanEstimate estimate_mean(double sum, double squares, double count) {
  const double mean = sum / std::max(count, 1.0);
  return {mean, count < 2.0 ? 0.0 : std::sqrt(std::max(squares / count - mean * mean, 0.0) / (count - 1.0))};
}

/// Estimates by how much `values` exceed `others`, which were measured on the same users in the same order.
[[nodiscard]] inline MeanEstimate paired_difference(std::span<const double> values, std::span<const double> others) {
  CONCERTO_CHECK(values.size() == others.size(), "both were measured on the same users");
  double sum = 0.0;
  double squares = 0.0;
  for (std::size_t k = 0; k < values.size(); ++k) {
    const double difference = values[k] - others[k];
    sum += difference;
    squares += difference * difference;
  }
  return estimate_mean(sum, squares, static_cast<double>(values.size()));
}

}  // namespace concerto
