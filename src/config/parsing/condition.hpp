// Conditions on a model's metrics and on the size of its training data, as used in `output.publish_if`. Examples:
//
//   recall@20 >= 0.95 * previous      rmse < popularity      ndcg@10 > 0.2      entries >= 0.9 * previous
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

namespace concerto {

struct Condition {
  enum class Relation : std::uint8_t { kBelow, kAtMost, kAbove, kAtLeast };
  /// The model or baseline that the metric is compared with. `kNumber` compares it with a constant.
  enum class Reference : std::uint8_t { kNumber, kPrevious, kPopularity, kRecentPopularity, kOwnMostFrequent };
  std::string text;
  std::string metric;  ///< A metric name, or "users", "items" or "entries" for the size of the training data.
  Relation relation = Relation::kAtLeast;
  Reference reference = Reference::kNumber;
  double factor = 1.0;  ///< Multiplies the reference's value.
  /// Added to `factor` times the reference's value. With `Reference::kNumber`, it is the limit itself.
  double offset = 0.0;

  [[nodiscard]] bool is_of_size() const noexcept;
  /// Returns the threshold for the metric, given the reference's value of the same metric.
  [[nodiscard]] double limit(double reference_value) const noexcept {
    return reference == Reference::kNumber ? offset : factor * reference_value + offset;
  }
  /// Returns true if `value` has the required relation to `limit`. A relative difference below 1e-11 counts as
  /// equality. Returns false if either is NaN.
  [[nodiscard]] bool holds(double value, double limit) const noexcept;
};

/// Parses a condition. Throws Error{kBadInput} with the problem and an example if `text` is invalid.
[[nodiscard]] Condition parse_condition(std::string_view text);

}  // namespace concerto
