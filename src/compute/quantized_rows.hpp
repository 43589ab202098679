// Rows as they travel in half the bytes: each value a signed 16-bit multiple of the row's own step, which is the
// largest magnitude in the row, rounded up to a power of two, over 2^15. So no value is off by more than 2^-15 of the
// row's largest. The bias, if rows have one, is not touched.
//
// Packing an unpacked row gives the same bytes again. kernels/cpu has the implementation.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

namespace concerto {

/// Rows without padding: `rank` factors, then the bias if there is one. They are in host memory.
class QuantizedRows {
 public:
  QuantizedRows(std::uint32_t rank, bool has_biases) : rank_(rank), has_biases_(has_biases) {}

  [[nodiscard]] std::size_t row_floats() const noexcept { return rank_ + (has_biases_ ? 1U : 0U); }
  /// Of a packed row: the step's exponent, the multiples, the bias.
  [[nodiscard]] std::size_t row_bytes() const noexcept {
    return sizeof(std::int16_t) * (1U + rank_) + (has_biases_ ? sizeof(float) : 0U);
  }

  /// These two take one row. If it is not finite, all its factors become NaN.
  void pack(std::span<const float> row, std::span<std::byte> to) const;
  void unpack(std::span<const std::byte> from, std::span<float> row) const;

 private:
  std::uint32_t rank_;
  bool has_biases_;
};

}  // namespace concerto
