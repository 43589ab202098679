// Ranking metrics that a GPU computes for a test set in its memory, so that the lists never reach the host.
#pragma once

#include <array>
#include <vector>

#include "compute/backend.hpp"

namespace concerto {

/// Defines a ranking metric. Each hit in a user's list contributes a count divided by the divisor of its position. The
/// count is 1 for `kOne`, and the number of hits up to and including this one for `kHitsSoFar`. With `kFirstOnly`, only
/// the first hit contributes, with a count of 1. The user's value is the sum of these contributions, divided by the
/// user's divisor.
struct ListMetric {
  enum class Count : std::uint8_t { kOne, kHitsSoFar, kFirstOnly };

  Count count = Count::kOne;
  std::vector<double> place_divisors;  ///< One divisor for each list position up to the metric's cutoff.
  std::vector<double> user_divisors;
};

/// The users to rank items for and the metrics to compute, in host memory.
struct RankingTask {
  std::vector<RowIndex> users;
  std::uint32_t length = 0;  ///< The length of the lists. At most the number of items.
  std::vector<ListMetric> metrics;
};

struct ListTotals {
  std::array<double, 2> sums{};  ///< The sum of the users' values, and the sum of their squares.
  std::vector<bool> seen{};      ///< Whether each item is in some list. Only coverage uses this, instead of `sums`.
};

class DeviceRanking {
 public:
  virtual ~DeviceRanking() = default;
  /// Ranks items for the users at `positions` in `RankingTask::users`, leaving out the interactions in `exclude` unless
  /// it is null. `Device::finish` adds the results to `totals`, which has one element per metric.
  virtual void measure(const Buffer& users, const Buffer& items, const Buffer* exclude, RowRange positions,
                       std::span<ListTotals* const> totals) = 0;
};

}  // namespace concerto
