// Ranking metrics that a GPU computes for a test set in its memory, so that the lists never reach the host.
#pragma once

#include <array>
#include <vector>

#include "concerto/compute/backend.hpp"

namespace concerto {

/// A user's value is a sum over the hits of the list, divided by the user's divisor. A hit adds its count, divided by
/// the divisor of its place.
struct ListMetric {
  enum class Count : std::uint8_t { kOne, kHitsSoFar, kFirstOnly };

  Count count = Count::kOne;
  std::vector<double> place_divisors;  ///< One for each place that the metric looks at.
  std::vector<double> user_divisors;
};

/// All of this is in host memory.
struct RankingTask {
  std::vector<RowIndex> users;
  std::uint32_t length = 0;  ///< of the lists; at most the number of items
  std::vector<ListMetric> metrics;
};

struct ListTotals {
  std::array<double, 2> sums{};  ///< of the values and of their squares
  std::vector<bool> seen{};      ///< Whether each item is in a list. Only coverage has this, instead of sums.
};

class DeviceRanking {
 public:
  virtual ~DeviceRanking() = default;
  /// Ranks for the users at these `positions` of the task, without the entries of `exclude` unless that is null.
  /// Device::finish() adds the results to the `totals` of each metric.
  virtual void measure(const Buffer& users, const Buffer& items, const Buffer* exclude, RowRange positions,
                       std::span<ListTotals* const> totals) = 0;
};

}  // namespace concerto
