// Computes the radius and cosine terms of the Box-Muller transform with branch-free series. GPU kernels also call these
// functions.
#pragma once

#include <array>
#include <bit>
#include <cstdint>
#include <numbers>

namespace concerto::rng {

inline constexpr std::size_t kTerms = 10;
using Series = std::array<double, kTerms>;

/// The next two functions return the coefficients of atanh(x) / x and sin(x) / x in powers of x^2. The truncation error
/// is below 3e-16 for the arguments used here.
constexpr Series atanh_series() {
  Series series{};
  for (std::size_t k = 0; k < kTerms; ++k) series[k] = 1.0 / static_cast<double>(2 * k + 1);
  return series;
}
constexpr Series sine_series() {
  Series series{1.0};
  for (std::size_t k = 1; k < kTerms; ++k) series[k] = -series[k - 1] / static_cast<double>(2 * k * (2 * k + 1));
  return series;
}

[[gnu::always_inline]] constexpr double evaluate_odd_series(const Series& series, double x) noexcept {
  const double square = x * x;
  double sum = series[kTerms - 1] * square + series[kTerms - 2];
#ifndef __CUDACC__
#pragma GCC unroll 10
#endif
  for (std::size_t k = kTerms - 2; k > 0; k -= 2) {  // Two terms per step halve the dependency chain.
    sum = sum * (square * square) + (series[k - 1] * square + series[k - 2]);
  }
  return sum * x;
}

/// Converts an integer below 2^52 to a double exactly. Bit operations are used because vector units before AVX-512
/// cannot convert unsigned integers.
[[gnu::always_inline]] constexpr double to_double_exact(std::uint64_t number) noexcept {
  return std::bit_cast<double>(number | std::bit_cast<std::uint64_t>(0x1p52)) - 0x1p52;
}

/// Returns -2 log u for the uniform value u = (word + 0.5) / 2^32. It splits u into 2^e m, with m within a factor of
/// sqrt(2) of 1, and uses log m = 2 atanh((m - 1) / (m + 1)).
[[gnu::always_inline]] constexpr double box_muller_radius_sq(std::uint32_t word) noexcept {
  constexpr auto kOne = std::bit_cast<std::uint64_t>(1.0);
  constexpr auto kLowest = std::bit_cast<std::uint64_t>(std::numbers::sqrt2 / 2);
  const auto u = std::bit_cast<std::uint64_t>((to_double_exact(word) + 0.5) * 0x1p-32);
  const std::uint64_t biased = (u + kOne - kLowest) >> 52U;
  const auto m = std::bit_cast<double>(u + kOne - (biased << 52U));
  constexpr Series kAtanhSeries = atanh_series();
  return (1023.0 - to_double_exact(biased)) * (2.0 * std::numbers::ln2) -
         4.0 * evaluate_odd_series(kAtanhSeries, (m - 1.0) / (m + 1.0));
}

/// Returns cos(2 pi v) for v = word / 2^32, computed as sin(2 pi (|v - 1/2| - 1/4)).
[[gnu::always_inline]] constexpr double box_muller_cosine(std::uint32_t word) noexcept {
  constexpr Series kSineSeries = sine_series();
  return evaluate_odd_series(kSineSeries,
                             2.0 * std::numbers::pi * (__builtin_fabs(to_double_exact(word) * 0x1p-32 - 0.5) - 0.25));
}

}  // namespace concerto::rng
