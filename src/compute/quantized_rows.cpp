// Steps, their exponents, and how they are laid out (see quantized_rows.hpp).
#include "compute/quantized_rows.hpp"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <limits>
#include <vector>

#include "base/check.hpp"

namespace concerto {
namespace {

constexpr int kBits = 15;  // and a sign
constexpr int kMost = (1 << kBits) - 1;
constexpr std::int16_t kNotFiniteExponent = std::numeric_limits<std::int16_t>::max();
/// So that a step and its inverse are both normal numbers. Rows that are smaller are zero.
constexpr int kLeastExponent = -100;

/// The least e with every |value| < 2^e, from the largest bit pattern without its sign: a loop that vectorizes.
std::int16_t exponent_of(std::span<const float> factors) {
  std::int32_t largest = 0;
  for (const float value : factors) largest = std::max(largest, std::bit_cast<std::int32_t>(std::fabs(value)));
  const int biased = largest >> 23U;
  if (biased == 0xFF) return kNotFiniteExponent;
  return static_cast<std::int16_t>(std::max(biased - 126, kLeastExponent));
}

/// How many steps a value is, ties away from zero.
std::int16_t steps_of(float value, float steps_in_one) {
  const float steps = value * steps_in_one;
  const auto rounded = static_cast<std::int32_t>(steps + std::copysign(0.5F, steps));
  return static_cast<std::int16_t>(rounded - (rounded > kMost ? 1 : 0) + (rounded < -kMost ? 1 : 0));
}

float step_of(std::int16_t exponent) {
  return std::bit_cast<float>(static_cast<std::uint32_t>(exponent - kBits + 127) << 23U);
}

}  // namespace

void QuantizedRows::round(std::span<float> rows) const {
  std::vector<std::byte> packed(rows.size() / row_floats() * row_bytes());
  pack(rows, packed);
  unpack(packed, rows);
}

void QuantizedRows::pack(std::span<const float> rows, std::span<std::byte> to) const {
  CONCERTO_CHECK(to.size() * row_floats() == rows.size() * row_bytes(), "as many rows");
  std::byte* next = to.data();
  for (std::size_t at = 0; at < rows.size(); at += row_floats()) {
    const std::span<const float> factors = rows.subspan(at, rank_);
    const std::int16_t exponent = exponent_of(factors);
    const float steps_in_one = exponent == kNotFiniteExponent ? 0.0F : 1.0F / step_of(exponent);
    std::memcpy(next, &exponent, sizeof exponent);
    next += sizeof exponent;
    if (exponent == kNotFiniteExponent) {
      next = std::fill_n(next, factors.size() * sizeof(std::int16_t), std::byte{0});
    } else {
      for (const float value : factors) {
        const std::int16_t steps = steps_of(value, steps_in_one);
        std::memcpy(next, &steps, sizeof steps);
        next += sizeof steps;
      }
    }
    if (!has_biases_) continue;
    std::memcpy(next, &rows[at + rank_], sizeof(float));
    next += sizeof(float);
  }
}

void QuantizedRows::unpack(std::span<const std::byte> from, std::span<float> rows) const {
  CONCERTO_CHECK(from.size() * row_floats() == rows.size() * row_bytes(), "as many rows");
  const std::byte* next = from.data();
  for (std::size_t at = 0; at < rows.size(); at += row_floats()) {
    std::int16_t exponent = 0;
    std::memcpy(&exponent, next, sizeof exponent);
    next += sizeof exponent;
    const float step = exponent == kNotFiniteExponent ? std::numeric_limits<float>::quiet_NaN() : step_of(exponent);
    for (float& value : rows.subspan(at, rank_)) {
      std::int16_t steps = 0;
      std::memcpy(&steps, next, sizeof steps);
      next += sizeof steps;
      value = step * static_cast<float>(steps);
    }
    if (!has_biases_) continue;
    std::memcpy(&rows[at + rank_], next, sizeof(float));
    next += sizeof(float);
  }
}

}  // namespace concerto
