// Implements the delta encoding of rows (see compute/row_changes.hpp). An encoded row consists of the upper 16 bits of
// its step, the 8-bit multiples, and the unquantized values.
#include "compute/row_changes.hpp"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <limits>
#include <numeric>
#include <vector>

#include "base/check.hpp"

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "row_changes.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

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

void encode_change(const float* from, const float* to, std::size_t count, std::byte* HWY_RESTRICT change) {
  const std::uint16_t step = delta_step_bits(from, to, count);
  std::memcpy(change, &step, sizeof step);
  std::byte* const multiples = change + sizeof step;
  const float inverse = 1.0F / bf16_step_to_float(step);
  if (std::isnan(inverse)) return void(std::fill_n(multiples, count, std::byte{0}));
  for (std::size_t k = 0; k < count; ++k) {
    const float steps = (to[k] - from[k]) * inverse;
    multiples[k] = static_cast<std::byte>(static_cast<std::int32_t>(steps + std::copysign(0.5F, steps)));
  }
}

void apply_change(const std::byte* change, std::size_t count, float lowest, float* HWY_RESTRICT values) {
  std::uint16_t bits = 0;
  std::memcpy(&bits, change, sizeof bits);
  const float step = bf16_step_to_float(bits);
  const std::byte* const multiples = change + sizeof bits;
  for (std::size_t k = 0; k < count; ++k) {
    const float value = values[k] + step * static_cast<float>(static_cast<std::int8_t>(multiples[k]));
    values[k] = value < lowest ? lowest : value;
  }
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

namespace concerto {
namespace cpu {
HWY_EXPORT(encode_change);
HWY_EXPORT(apply_change);
}  // namespace cpu

void RowDeltaCodec::encode(std::span<const float> before, std::span<const float> after,
                           std::span<std::byte> change) const {
  using namespace cpu;
  CONCERTO_CHECK(before.size() == floats_ && after.size() == floats_ && change.size() == row_bytes(),
                 "a row has the wrong size");
  HWY_DYNAMIC_DISPATCH(encode_change)(before.data(), after.data(), rounded_, change.data());
  const std::span<const std::byte> exact = std::as_bytes(after.subspan(rounded_));
  std::ranges::copy(exact, change.last(exact.size()).begin());
}

void RowDeltaCodec::apply(std::span<const std::byte> change, std::span<float> row) const {
  using namespace cpu;
  CONCERTO_CHECK(row.size() == floats_ && change.size() == row_bytes(), "a row has the wrong size");
  const float lowest = is_nonnegative_ ? 0.0F : -std::numeric_limits<float>::infinity();
  HWY_DYNAMIC_DISPATCH(apply_change)(change.data(), rounded_, lowest, row.data());
  const std::span<std::byte> exact = std::as_writable_bytes(row.subspan(rounded_));
  std::ranges::copy(change.last(exact.size()), exact.begin());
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

#endif  // HWY_ONCE
