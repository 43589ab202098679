// Finds the few values that lie far outside all others, in one pass and with constant memory.
//
// An outlier is recognized by the gap between it and the next value, not by its distance from the mean, because data
// such as play counts has a long tail but no such gap.
#pragma once

#include <cstddef>
#include <cstdint>
#include <limits>
#include <span>
#include <vector>

#include "base/team.hpp"

namespace concerto::data {

/// Keeps the largest numbers of a stream.
class LargestNumbers {
 public:
  /// Keeps as many numbers as are needed to identify the outliers in a stream of at most `total` numbers.
  explicit LargestNumbers(std::uint64_t total);

  void add(double number) {
    if (number > floor_) insert(number);
  }
  /// Merges in the numbers of the other workers. All workers must call this together.
  void merge_across_team(const Team& team);
  [[nodiscard]] std::vector<double> descending() const;

 private:
  void insert(double number);

  std::size_t capacity_;
  double floor_ = -std::numeric_limits<double>::infinity();
  std::vector<double> kept_;
};

/// The smallest and the largest ordinary value.
struct OrdinaryRange {
  float low = 0.0F;
  float high = 0.0F;
  bool has_outliers = false;
  /// A further value would be an outlier if it were below `floor` or above `ceiling`.
  float floor = std::numeric_limits<float>::lowest();
  float ceiling = std::numeric_limits<float>::max();

  /// Returns `value`, or the nearest ordinary value if it is beyond `floor` or `ceiling`.
  [[nodiscard]] float capped(float value) const noexcept {
    return value > ceiling ? high : value < floor ? low : value;
  }
  /// Returns how far `value` lies outside the range, or 0 if it is inside.
  [[nodiscard]] double excess(float value) const noexcept;
};

/// Computes the `OrdinaryRange` of a stream of values. The result does not depend on their order.
class ValueSurvey {
 public:
  /// At most `total` values may be added. If `are_ratings` is false, they are treated as counts or weights.
  ValueSurvey(std::uint64_t total, bool are_ratings) : highest_(total), lowest_(total), are_ratings_(are_ratings) {}

  void add(float value) {
    highest_.add(value);
    lowest_.add(-value);
    ++count_;
  }
  void merge_across_team(const Team& team) {
    highest_.merge_across_team(team);
    lowest_.merge_across_team(team);
    count_ = team.sum(count_);
  }
  [[nodiscard]] OrdinaryRange range() const;

 private:
  LargestNumbers highest_;
  LargestNumbers lowest_;  // The smallest values, negated.
  bool are_ratings_;
  std::uint64_t count_ = 0;
};

[[nodiscard]] OrdinaryRange ordinary_range(std::span<const float> values, bool are_ratings);

}  // namespace concerto::data
