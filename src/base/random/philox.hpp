// The Philox4x32-10 random number generator. It is inline so that compilers can vectorize loops over counters.
#pragma once

#include <array>
#include <cstdint>

namespace concerto::rng {

// The multipliers and Weyl increments of Philox4x32 (Salmon et al. 2011, table 2).
inline constexpr std::uint32_t kMultiplier0 = 0xD2511F53U;
inline constexpr std::uint32_t kMultiplier1 = 0xCD9E8D57U;
inline constexpr std::uint32_t kWeyl0 = 0x9E3779B9U;
inline constexpr std::uint32_t kWeyl1 = 0xBB67AE85U;
inline constexpr int kRounds = 10;

[[gnu::always_inline]] constexpr std::array<std::uint32_t, 4> philox_rounds(std::array<std::uint32_t, 4> counter,
                                                                            std::uint64_t key) noexcept {
  auto key0 = static_cast<std::uint32_t>(key);
  auto key1 = static_cast<std::uint32_t>(key >> 32);
#ifndef __CUDACC__
#pragma GCC unroll 10
#endif
  for (int round = 0; round < kRounds; ++round) {
    const std::uint64_t product0 = std::uint64_t{kMultiplier0} * counter[0];
    const std::uint64_t product1 = std::uint64_t{kMultiplier1} * counter[2];
    counter = {static_cast<std::uint32_t>(product1 >> 32) ^ counter[1] ^ key0, static_cast<std::uint32_t>(product1),
               static_cast<std::uint32_t>(product0 >> 32) ^ counter[3] ^ key1, static_cast<std::uint32_t>(product0)};
    key0 += kWeyl0;
    key1 += kWeyl1;
  }
  return counter;
}

/// A counter word that separates the random stream of `normal_at` from the streams of `Random`.
inline constexpr std::uint32_t kNormalTag = 0x6e6f726dU;

/// Returns the four random words that `normal_at` uses for a pair of columns, two for each column.
[[gnu::always_inline]] constexpr std::array<std::uint32_t, 4> normal_pair_words(std::uint64_t seed, std::uint32_t table,
                                                                                std::uint32_t row,
                                                                                std::uint32_t pair) noexcept {
  return philox_rounds({pair, row, table, kNormalTag}, seed);
}

/// A bijective hash in which every output bit depends on every input bit.
/// Source: the output function of SplitMix64 (Steele, Lea and Flood 2014).
[[nodiscard]] constexpr std::uint64_t mix_bits(std::uint64_t bits) noexcept {
  bits += 0x9e3779b97f4a7c15U;
  bits = (bits ^ (bits >> 30U)) * 0xbf58476d1ce4e5b9U;
  bits = (bits ^ (bits >> 27U)) * 0x94d049bb133111ebU;
  return bits ^ (bits >> 31U);
}

/// Returns 16 random bits for each of the four columns starting at `first`. They are used to generate positive initial
/// factors.
[[nodiscard]] constexpr std::uint64_t positive_init_bits(std::uint64_t seed, std::uint32_t row,
                                                         std::uint64_t first) noexcept {
  constexpr std::uint64_t kIncrement = 0x9e3779b97f4a7c15U;
  return mix_bits(mix_bits(mix_bits(seed) + kIncrement * row) + kIncrement * (first + 1));
}

}  // namespace concerto::rng
