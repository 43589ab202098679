// Conditions on a model's metrics and on the size of its training data, as output.publish_if has them:
//
//   recall@20 >= 0.95 * previous      rmse < popularity      ndcg@10 > 0.2      entries >= 0.9 * previous
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace concerto {

struct Condition {
  enum class Relation : std::uint8_t { kBelow, kAtMost, kAbove, kAtLeast };
  /// Whose metric it is held against; `kNumber`: nobody's.
  enum class Reference : std::uint8_t { kNumber, kPrevious, kPopularity, kRecentPopularity, kOwnMostFrequent };
  std::string text;
  std::string metric;  ///< or "users", "items", "entries": how many were trained on
  Relation relation = Relation::kAtLeast;
  Reference reference = Reference::kNumber;
  double factor = 1.0;  ///< of the reference
  double offset = 0.0;  ///< added to it; the number itself where there is none

  [[nodiscard]] bool is_of_size() const noexcept;
  /// What the metric is compared with, where that of the reference is `reference_value`.
  [[nodiscard]] double limit(double reference_value) const noexcept {
    return reference == Reference::kNumber ? offset : factor * reference_value + offset;
  }
  /// False for what is no number.
  [[nodiscard]] bool holds(double value, double limit) const noexcept;
};

/// Error{kBadInput} saying what is wrong and how a condition looks.
[[nodiscard]] Condition parse_condition(std::string_view text);

}  // namespace concerto
