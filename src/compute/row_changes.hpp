// Encodes how rows have changed in 8 bits per value, for a receiver that has the rows as they were.
//
// The change of a value is a signed 8-bit multiple of the row's step, which is about 1/127 of the row's largest change.
// The sender keeps the rounded rows, so its next change starts from what all receivers have, and errors do not add up.
// A step has 8 significant bits, so its multiples are exact, and every processor decodes the same bits.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>

#include "concerto/model/objective.hpp"

namespace concerto {

/// Works on whole rows without padding in host memory: the factors, and then the bias if there is one.
class RowChanges {
 public:
  /// A bias and the last column of a softmax model have scales of their own, so they travel exactly.
  RowChanges(std::uint32_t rank, const Objective& objective, bool is_nonnegative)
      : floats_(rank + (objective.biases ? 1U : 0U)),
        rounded_(objective.is_softmax() ? rank - 1 : rank),
        is_nonnegative_(is_nonnegative) {}

  [[nodiscard]] std::size_t row_bytes() const noexcept {
    return sizeof(std::uint16_t) + rounded_ + (floats_ - rounded_) * sizeof(float);
  }

  /// Writes row_bytes() for each row. The sender must then replace `after` by what apply() makes of `before`.
  void encode(std::span<const float> before, std::span<const float> after, std::span<std::byte> changes) const;
  /// Adds the changes to the rows. A row whose change was not finite becomes NaN.
  void apply(std::span<const std::byte> changes, std::span<float> rows) const;

 private:
  std::size_t floats_;
  std::size_t rounded_;
  bool is_nonnegative_;
};

/// Returns the Frobenius norms of the change and of `after`, over the first `values` of each row's `floats`.
[[nodiscard]] std::pair<double, double> distance_and_norm(std::span<const float> before, std::span<const float> after,
                                                          std::size_t values, std::size_t floats);

}  // namespace concerto
