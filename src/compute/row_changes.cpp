// Implements the delta encoding of rows (see row_changes.hpp). An encoded row consists of the upper 16 bits of its
// step, the 8-bit multiples, and the unquantized values.
#include "compute/row_changes.hpp"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <limits>
#include <numeric>
#include <vector>

#include "base/check.hpp"

namespace concerto {
namespace {

float bf16_step_to_float(std::uint16_t step) {
  return std::bit_cast<float>(std::uint32_t{step} << 16U);
}

/// Returns the upper 16 bits of a row's quantization step, rounded up so that no multiple exceeds 127. Comparing bit
/// patterns lets the loop vectorize, and also detects NaN.
std::uint16_t delta_step_bits(const float* before, const float* after, std::size_t count) {
  constexpr std::uint16_t kNotANumber = 0x7FC0;
  constexpr float kSmallestStep = 0x1p-100F;
  std::int32_t largest = 0;
  for (std::size_t k = 0; k < count; ++k)
    largest = std::max(largest, std::bit_cast<std::int32_t>(std::fabs(after[k] - before[k])));
  const float step = std::bit_cast<float>(largest) / 127.0F;
  if (!std::isfinite(step)) return kNotANumber;
  return static_cast<std::uint16_t>((std::bit_cast<std::uint32_t>(std::max(step, kSmallestStep)) + 0xFFFFU) >> 16U);
}

}  // namespace

void RowDeltaCodec::encode(std::span<const float> before, std::span<const float> after,
                           std::span<std::byte> changes) const {
  CONCERTO_CHECK(before.size() == after.size() && changes.size() * floats_ == after.size() * row_bytes(),
                 "the numbers of rows differ");
  const std::size_t count = rounded_;
  for (std::size_t row = 0; row < after.size() / floats_; ++row) {
    const float* const from = &before[row * floats_];
    const float* const to = &after[row * floats_];
    const std::uint16_t step = delta_step_bits(from, to, count);
    std::memcpy(&changes[row * row_bytes()], &step, sizeof step);
    std::byte* const multiples = &changes[row * row_bytes() + sizeof step];
    std::memcpy(multiples + count, to + count, (floats_ - count) * sizeof(float));
    const float inverse = 1.0F / bf16_step_to_float(step);
    if (std::isnan(inverse)) {
      std::fill_n(multiples, count, std::byte{0});
      continue;
    }
    for (std::size_t k = 0; k < count; ++k) {
      const float steps = (to[k] - from[k]) * inverse;
      multiples[k] = static_cast<std::byte>(static_cast<std::int32_t>(steps + std::copysign(0.5F, steps)));
    }
  }
}

void RowDeltaCodec::apply(std::span<const std::byte> changes, std::span<float> rows) const {
  CONCERTO_CHECK(changes.size() * floats_ == rows.size() * row_bytes(), "the numbers of rows differ");
  const std::size_t count = rounded_;
  const float lowest = is_nonnegative_ ? 0.0F : -std::numeric_limits<float>::infinity();
  for (std::size_t row = 0; row < rows.size() / floats_; ++row) {
    float* const values = &rows[row * floats_];
    std::uint16_t bits = 0;
    std::memcpy(&bits, &changes[row * row_bytes()], sizeof bits);
    const float step = bf16_step_to_float(bits);
    const std::byte* const multiples = &changes[row * row_bytes() + sizeof bits];
    for (std::size_t k = 0; k < count; ++k) {
      const float value = values[k] + step * static_cast<float>(static_cast<std::int8_t>(multiples[k]));
      values[k] = value < lowest ? lowest : value;
    }
    std::memcpy(values + count, multiples + count, (floats_ - count) * sizeof(float));
  }
}

/// Accumulates one sum per column, so that the loop vectorizes.
std::pair<double, double> distance_and_norm(std::span<const float> before, std::span<const float> after,
                                            std::size_t values, std::size_t floats) {
  std::vector<float> distances(values);
  std::vector<float> norms(values);
  for (std::size_t row = 0; row < after.size(); row += floats) {
    for (std::size_t k = 0; k < values; ++k) {
      const float value = after[row + k];
      const float change = value - before[row + k];
      distances[k] += change * change;
      norms[k] += value * value;
    }
  }
  const auto root = [](const std::vector<float>& sums) {
    return std::sqrt(std::accumulate(sums.begin(), sums.end(), 0.0));
  };
  return {root(distances), root(norms)};
}

}  // namespace concerto
