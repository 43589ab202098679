// Generates rows of normally distributed values with SIMD instructions.
//
// The logarithm and cosine are computed by branch-free series, which compilers can vectorize. The results differ from
// the C library's in the last bits of a double. This changes the rounded float only if the value is very close to
// halfway between two floats. Such values, about one in 5,000, are recomputed with `normal_at`.
#include "base/random/normal_rows.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <cstring>

#ifdef __x86_64__
#include <immintrin.h>
#endif

#include "base/random/normal_series.hpp"
#include "base/random/philox.hpp"
#include "base/random/rng.hpp"

namespace concerto {
namespace {

constexpr std::size_t kColumns = 32;

/// The random 32-bit words for `kColumns` columns.
struct ColumnWords {
  std::array<std::uint32_t, kColumns> radii;
  std::array<std::uint32_t, kColumns> angles;
};

void draw_words(std::uint64_t seed, std::uint32_t table, std::uint32_t row, std::uint32_t first,
                ColumnWords& words) noexcept {
  for (std::uint32_t pair = 0; pair < kColumns / 2; ++pair) {
    const auto block = rng::normal_pair_words(seed, table, row, first / 2 + pair);
    const std::size_t column = std::size_t{2} * pair;
    words.radii[column] = block[0];
    words.angles[column] = block[1];
    words.radii[column + 1] = block[2];
    words.angles[column + 1] = block[3];
  }
}

#ifdef __x86_64__
using Lanes = std::uint64_t __attribute__((vector_size(32)));

/// Multiplies the lower 32 bits of each lane by `factor`, and returns the 64-bit products.
[[gnu::target("avx2")]] inline Lanes multiply_low_halves(Lanes lanes, std::uint32_t factor) noexcept {
  return reinterpret_cast<Lanes>(_mm256_mul_epu32(reinterpret_cast<__m256i>(lanes), _mm256_set1_epi64x(factor)));
}

/// Produces the same words as `draw_words`. Each word stays in the lower half of a 64-bit lane, where the
/// multiplication needs it. Compiler-vectorized code would pack and unpack the words in every round.
[[gnu::target("avx2")]] void draw_words_with_avx2(std::uint64_t seed, std::uint32_t table, std::uint32_t row,
                                                  std::uint32_t first, ColumnWords& words) noexcept {
  constexpr std::size_t kVectors = kColumns / 8;
  Lanes counters[kVectors][4];
  for (std::size_t v = 0; v < kVectors; ++v) {
    counters[v][0] = Lanes{0, 1, 2, 3} + (first / 2 + 4 * v);
    counters[v][1] = Lanes{} + row;
    counters[v][2] = Lanes{} + table;
    counters[v][3] = Lanes{} + rng::kNormalTag;
  }
  Lanes keys[2] = {Lanes{} + seed, Lanes{} + (seed >> 32U)};
  for (int round = 0; round < rng::kRounds; ++round) {
#pragma GCC unroll 4
    for (Lanes* const counter : counters) {
      const Lanes product0 = multiply_low_halves(counter[0], rng::kMultiplier0);
      const Lanes product1 = multiply_low_halves(counter[2], rng::kMultiplier1);
      counter[0] = (product1 >> 32U) ^ counter[1] ^ keys[0];
      counter[1] = product1;
      counter[2] = (product0 >> 32U) ^ counter[3] ^ keys[1];
      counter[3] = product0;
    }
    keys[0] += rng::kWeyl0;
    keys[1] += rng::kWeyl1;
  }
  for (std::size_t v = 0; v < kVectors; ++v) {
    const Lanes radii = (counters[v][0] & 0xFFFFFFFFU) | (counters[v][2] << 32U);
    const Lanes angles = (counters[v][1] & 0xFFFFFFFFU) | (counters[v][3] << 32U);
    std::memcpy(&words.radii[8 * v], &radii, sizeof(radii));
    std::memcpy(&words.angles[8 * v], &angles, sizeof(angles));
  }
}
#endif

template <auto kDrawWords>
[[gnu::always_inline]] inline void draw_row(std::uint64_t seed, std::uint32_t table, std::uint32_t row,
                                            std::span<float> values) noexcept {
  // A bound on the difference from `normal_at`. Values are below 7, and both methods are accurate to within 2e-14.
  constexpr double kErrorBound = 1e-12;
  ColumnWords words;
  std::array<double, kColumns> radii;
  std::array<float, kColumns> low;
  std::array<float, kColumns> high;
  for (std::uint32_t first = 0; first < values.size(); first += kColumns) {
    kDrawWords(seed, table, row, first, words);
    const std::size_t count = std::min(kColumns, values.size() - first);
    for (std::size_t k = 0; k < count; ++k)
      radii[k] = std::sqrt(rng::box_muller_radius_sq(words.radii[k]));  // A separate short loop pipelines better.
    std::uint32_t doubts = 0;
    for (std::size_t k = 0; k < count; ++k) {
      const double value = radii[k] * rng::box_muller_cosine(words.angles[k]);
      low[k] = static_cast<float>(value - kErrorBound);
      high[k] = static_cast<float>(value + kErrorBound);
      doubts += low[k] != high[k] ? 1 : 0;
    }
    std::copy_n(low.begin(), count, values.begin() + first);
    for (std::uint32_t k = 0; doubts > 0 && k < count; ++k) {
      if (low[k] != high[k]) values[first + k] = normal_at(seed, table, row, first + k);
    }
  }
}

#ifdef __x86_64__
[[gnu::target("avx2,fma")]] void draw_row_with_avx2(std::uint64_t seed, std::uint32_t table, std::uint32_t row,
                                                    std::span<float> values) noexcept {
  draw_row<draw_words_with_avx2>(seed, table, row, values);
}
#endif

}  // namespace

void normal_row(std::uint64_t seed, std::uint32_t table, std::uint32_t row, std::span<float> values) noexcept {
#ifdef __x86_64__
  if (__builtin_cpu_supports("avx2") && __builtin_cpu_supports("fma")) {
    draw_row_with_avx2(seed, table, row, values);
    return;
  }
#endif
  draw_row<draw_words>(seed, table, row, values);
}

}  // namespace concerto
