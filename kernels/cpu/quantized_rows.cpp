// Packs rows in 16 bits (see compute/quantized_rows.hpp). The compiler vectorizes the loops for each instruction set.
#include "compute/quantized_rows.hpp"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <limits>

#include "base/check.hpp"

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "quantized_rows.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

constexpr int kMagnitudeBits = 15;
constexpr std::int16_t kNotFiniteExponent = std::numeric_limits<std::int16_t>::max();

float step_of_exponent(std::int16_t exponent) {
  return std::bit_cast<float>(static_cast<std::uint32_t>(exponent - kMagnitudeBits + 127) << 23U);
}

/// Returns the least e for which every magnitude is below 2^e. Comparing bit patterns lets the loop vectorize.
std::int16_t exponent_of_row(const float* factors, std::size_t count) {
  constexpr int kLeastExponent = -100;  // A step and its inverse must both be normal numbers.
  std::int32_t largest = 0;
  for (std::size_t k = 0; k < count; ++k)
    largest = std::max(largest, std::bit_cast<std::int32_t>(std::fabs(factors[k])));
  const int biased = largest >> 23U;
  if (biased == 0xFF) return kNotFiniteExponent;
  return static_cast<std::int16_t>(std::max(biased - 126, kLeastExponent));
}

/// Writes the exponent and the multiples. Ties are rounded away from zero.
void pack_in_16_bits(const float* HWY_RESTRICT factors, std::size_t count, std::byte* HWY_RESTRICT to) {
  constexpr std::int32_t kMost = (1 << kMagnitudeBits) - 1;
  const std::int16_t exponent = exponent_of_row(factors, count);
  std::memcpy(to, &exponent, sizeof exponent);
  to += sizeof exponent;
  if (exponent == kNotFiniteExponent) return void(std::fill_n(to, count * sizeof(std::int16_t), std::byte{0}));
  const float inverse = 1.0F / step_of_exponent(exponent);
  for (std::size_t k = 0; k < count; ++k) {
    const float steps = factors[k] * inverse;
    const auto rounded = static_cast<std::int32_t>(steps + std::copysign(0.5F, steps));
    const auto multiple = static_cast<std::int16_t>(HWY_MAX(HWY_MIN(rounded, kMost), -kMost));
    std::memcpy(to + k * sizeof multiple, &multiple, sizeof multiple);
  }
}

void unpack_16_bits(const std::byte* HWY_RESTRICT from, std::size_t count, float* HWY_RESTRICT factors) {
  std::int16_t exponent = 0;
  std::memcpy(&exponent, from, sizeof exponent);
  from += sizeof exponent;
  const float step =
      exponent == kNotFiniteExponent ? std::numeric_limits<float>::quiet_NaN() : step_of_exponent(exponent);
  for (std::size_t k = 0; k < count; ++k) {
    std::int16_t multiple = 0;
    std::memcpy(&multiple, from + k * sizeof multiple, sizeof multiple);
    factors[k] = step * static_cast<float>(multiple);
  }
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

namespace concerto {
namespace cpu {
HWY_EXPORT(pack_in_16_bits);
HWY_EXPORT(unpack_16_bits);
}  // namespace cpu

void QuantizedRows::pack(std::span<const float> row, std::span<std::byte> to) const {
  using namespace cpu;
  CONCERTO_CHECK(row.size() == row_floats() && to.size() == row_bytes(), "a row has the wrong size");
  HWY_DYNAMIC_DISPATCH(pack_in_16_bits)(row.data(), rank_, to.data());
  if (has_biases_) std::memcpy(to.last(sizeof(float)).data(), &row.back(), sizeof(float));
}

void QuantizedRows::unpack(std::span<const std::byte> from, std::span<float> row) const {
  using namespace cpu;
  CONCERTO_CHECK(row.size() == row_floats() && from.size() == row_bytes(), "a row has the wrong size");
  HWY_DYNAMIC_DISPATCH(unpack_16_bits)(from.data(), rank_, row.data());
  if (has_biases_) std::memcpy(&row.back(), from.last(sizeof(float)).data(), sizeof(float));
}

}  // namespace concerto

#endif  // HWY_ONCE
