// Delta-encodes rows in 8 bits per value, for a receiver that has their previous version.
//
// The change of a value is a signed 8-bit multiple of the row's step, which is about 1/127 of the row's largest change.
// The sender keeps the rounded rows, so its next change starts from what all receivers have, and errors do not add up.
// A step has 8 significant bits, so its multiples are exact, and decoding is bit-identical on every processor.
// kernels/cpu has the implementation.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>
#include <utility>

#include "concerto/model/objective.hpp"

namespace concerto {

/// Encodes and decodes the changes of unpadded rows in host memory. A row consists of the factors, followed by the bias
/// if there is one.
class RowDeltaCodec {
 public:
  /// Biases and the last column of a softmax model differ in scale from the other values, so they are sent unquantized.
  RowDeltaCodec(std::uint32_t rank, const Objective& objective, bool is_nonnegative)
      : floats_(rank + (objective.biases ? 1U : 0U)),
        rounded_(objective.is_softmax() ? rank - 1 : rank),
        is_nonnegative_(is_nonnegative) {}

  [[nodiscard]] std::size_t row_bytes() const noexcept {
    return sizeof(std::uint16_t) + rounded_ + (floats_ - rounded_) * sizeof(float);
  }

  /// Encodes the change of one row. The sender must then replace `after` by the result of applying it to `before`.
  void encode(std::span<const float> before, std::span<const float> after, std::span<std::byte> change) const;
  /// A non-negative model is clipped at zero. If a quantized change was not finite, all quantized values become NaN.
  void apply(std::span<const std::byte> change, std::span<float> row) const;

 private:
  std::size_t floats_;
  std::size_t rounded_;
  bool is_nonnegative_;
};

/// Returns the Frobenius norms of `after` - `before` and of `after`. Rows have `floats` elements, of which only the
/// first `values` count.
[[nodiscard]] std::pair<double, double> distance_and_norm(std::span<const float> before, std::span<const float> after,
                                                          std::size_t values, std::size_t floats);

}  // namespace concerto
