// Implements the 8-bit prefilter for top-k ranking (see byte_screen.hpp).
//
// A strip is divided into blocks of `kBlock` factors, whose products are summed in 16 bits. The norms are limited so
// that no sum overflows. Each row of a block holds four bytes (a quad) of every candidate. An extra first row holds two
// 16-bit corrections per candidate, which cancel the offset that was added to the queries' bytes.
#include "top_k/byte_screen.hpp"

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <limits>

#include "base/check.hpp"

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "top_k/byte_screen.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "core/dense-inl.h"

#ifndef CONCERTO_KERNELS_CPU_BYTE_BLOCKS
#define CONCERTO_KERNELS_CPU_BYTE_BLOCKS
namespace concerto::cpu {
namespace {

constexpr std::size_t kBlock = 64;
constexpr std::size_t kQuad = 4;
/// Up to this many queries are faster to process one by one than as a group.
constexpr std::size_t kMaxUngroupedQueries = 4;
/// The lower limit for scales and norms. The squares of much smaller values underflow, so their norms cannot be
/// computed.
constexpr float kSmallest = 1e-17F;

/// Returns a bound on the relative rounding error of a sum over a row.
float relative_rounding_error(std::size_t stride) {
  return static_cast<float>(stride + 64) * std::numeric_limits<float>::epsilon();
}

}  // namespace
}  // namespace concerto::cpu
#endif

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

Quantization choose_quantization_simd(const float* row, std::size_t stride, const QuantizationLimits& form) {
  // One 16-bit accumulator sums the first two of every four values, and another sums the last two.
  HWY_ALIGN static constexpr float kFirst[] = {1, 1, 0, 0, 1, 1, 0, 0, 1, 1, 0, 0, 1, 1, 0, 0};
  const Tag d;
  Vec peaks = hn::Zero(d);
  float total = 0.0F;
  float largest = 0.0F;
  for (std::size_t block = 0; block < stride; block += kBlock) {
    Vec first = hn::Zero(d);
    Vec last = hn::Zero(d);
    for (std::size_t k = block; k < std::min(block + kBlock, stride); k += kLanes) {
      const Vec values = hn::Load(d, row + k);
      const Vec chosen = hn::Mul(values, hn::Load(d, kFirst + k % 16));
      const Vec others = hn::Sub(values, chosen);
      peaks = hn::Max(peaks, hn::Abs(values));
      first = hn::MulAdd(chosen, chosen, first);
      last = hn::MulAdd(others, others, last);
    }
    const float first_square = hn::GetLane(hn::SumOfLanes(d, first));
    const float last_square = hn::GetLane(hn::SumOfLanes(d, last));
    total += first_square + last_square;
    largest = std::max({largest, first_square, last_square});
  }
  constexpr float kInfinity = std::numeric_limits<float>::infinity();
  if (!(total < kInfinity)) return {1.0F, kInfinity, kInfinity};
  const float peak = hn::GetLane(hn::MaxOfLanes(d, peaks));
  if (peak == 0.0F) return {};
  const float scale = std::max({peak / form.largest, std::sqrt(largest) / form.length, kSmallest});
  return {scale, std::sqrt(total) * (1.0F + relative_rounding_error(stride)) + kSmallest, 0.0F};
}

float quantize_row_simd(const float* row, std::size_t stride, const QuantizationLimits& form, const Quantization& range,
                        std::int8_t* bytes) {
  const Tag d;
  const hn::Rebind<std::int8_t, Tag> d8;
  const Vec scale = hn::Set(d, range.scale);
  const hn::RebindToSigned<Tag> d32;
  const auto raise = hn::Set(d32, form.zero_point);
  const Vec inverse = hn::Set(d, 1.0F / range.scale);
  Vec squares = hn::Zero(d);
  for (std::size_t k = 0; k < stride; k += kLanes) {
    const Vec values = hn::Load(d, row + k);
    const auto rounded = hn::NearestInt(hn::Mul(values, inverse));
    const Vec lost = hn::NegMulAdd(hn::ConvertTo(d, rounded), scale, values);
    squares = hn::MulAdd(lost, lost, squares);
    hn::StoreU(hn::DemoteTo(d8, hn::Add(rounded, raise)), d8, bytes + k);
  }
  return std::sqrt(hn::GetLane(hn::SumOfLanes(d, squares)));
}

#if HWY_ARCH_X86 && HWY_MAX_BYTES >= 32

using Bytes = hn::CappedTag<std::int8_t, 64>;
using Words = hn::RepartitionToWide<Bytes>;
using Sums = hn::RepartitionToWide<Words>;
inline constexpr std::size_t kVectors = 2;
inline constexpr std::size_t kWidth = kVectors * kLanes;

/// Multiplies unsigned bytes by signed bytes, and adds adjacent products into 16-bit sums.
HWY_INLINE hn::Vec<Words> multiply_pairs(hn::Vec<Bytes> raised, hn::Vec<Bytes> bytes) {
#if HWY_MAX_BYTES >= 64
  return hn::Vec<Words>{_mm512_maddubs_epi16(raised.raw, bytes.raw)};
#else
  return hn::Vec<Words>{_mm256_maddubs_epi16(raised.raw, bytes.raw)};
#endif
}

/// Sets `totals` to the dot products of `kRows` queries with one block of a strip. The block has a row of initial sums,
/// followed by `quads` rows with four bytes per candidate.
template <std::size_t kRows, bool kPrefetches>
HWY_INLINE void multiply_block(const std::int8_t* queries, std::size_t stride, const std::int8_t* block,
                               std::size_t quads, hn::Vec<Sums> (&totals)[kRows][kVectors]) {
  const Bytes d;
  const Words d16;
  const Sums d32;
  hn::Vec<Words> sums[kRows][kVectors];
#pragma GCC unroll 8
  for (auto& row : sums) {
#pragma GCC unroll 2
    for (std::size_t v = 0; v < kVectors; ++v) row[v] = hn::BitCast(d16, hn::Load(d, block + v * hn::Lanes(d)));
  }
  for (std::size_t k = 0; k < quads; ++k) {
    block += kQuad * kWidth;
    if constexpr (kPrefetches) {
      for (std::size_t line = 0; line < kQuad * kWidth; line += 64)
        __builtin_prefetch(block + kPrefetchedBytes + line, 0, 2);
    }
    const auto first = hn::Load(d, block);
    const auto second = hn::Load(d, block + hn::Lanes(d));
#pragma GCC unroll 8
    for (std::size_t u = 0; u < kRows; ++u) {
      std::int32_t quad;
      std::memcpy(&quad, queries + u * stride + k * kQuad, kQuad);
      const auto raised = hn::BitCast(d, hn::Set(d32, quad));
      sums[u][0] = hn::Add(sums[u][0], multiply_pairs(raised, first));
      sums[u][1] = hn::Add(sums[u][1], multiply_pairs(raised, second));
    }
  }
  const auto ones = hn::Set(d16, 1);
  auto unused = hn::Zero(d32);
#pragma GCC unroll 8
  for (std::size_t u = 0; u < kRows; ++u) {
#pragma GCC unroll 2
    for (std::size_t v = 0; v < kVectors; ++v) {
      totals[u][v] = hn::ReorderWidenMulAccumulate(d32, sums[u][v], ones, hn::Zero(d32), unused);
    }
  }
}

/// Sets `totals` to the dot products of `kRows` queries with the candidates of a strip.
template <std::size_t kRows, bool kPrefetches>
HWY_INLINE void multiply_strip(const std::int8_t* queries, std::size_t stride, const std::int8_t* strip,
                               hn::Vec<Sums> (&totals)[kRows][kVectors]) {
  const Sums d;
  multiply_block<kRows, kPrefetches>(queries, stride, strip, std::min(stride, kBlock) / kQuad, totals);
  for (std::size_t k = kBlock; k < stride; k += kBlock) {
    HWY_ALIGN std::int32_t before[kRows * kWidth];
#pragma GCC unroll 8
    for (std::size_t u = 0; u < kRows; ++u) {
#pragma GCC unroll 2
      for (std::size_t v = 0; v < kVectors; ++v) hn::Store(totals[u][v], d, before + u * kWidth + v * kLanes);
    }
    strip += (kBlock / kQuad + 1) * kQuad * kWidth;
    multiply_block<kRows, kPrefetches>(queries + k, stride, strip, std::min(stride - k, kBlock) / kQuad, totals);
#pragma GCC unroll 8
    for (std::size_t u = 0; u < kRows; ++u) {
#pragma GCC unroll 2
      for (std::size_t v = 0; v < kVectors; ++v) {
        totals[u][v] = hn::Add(totals[u][v], hn::Load(d, before + u * kWidth + v * kLanes));
      }
    }
  }
}

HWY_INLINE std::uint32_t mask_to_bits(hn::Mask<Tag> mask) {
  std::uint8_t bytes[8] = {};
  hn::StoreMaskBits(Tag(), mask, bytes);
  return bytes[0] | static_cast<std::uint32_t>(bytes[1]) << 8U;
}

/// Appends the hits of `kRows` queries, starting with number `query`, at `hit`. Returns the new end of the hits.
template <std::size_t kRows, bool kPrefetches>
HWY_INLINE ScreenHit* find_tile_hits(const std::int8_t* bytes, std::size_t stride, const float* scales,
                                     const float* bounds, std::size_t query, const ScreenStrip& strip, ScreenHit* hit) {
  const Tag d;
  hn::Vec<Sums> totals[kRows][kVectors];
  multiply_strip<kRows, kPrefetches>(bytes, stride, strip.bytes, totals);
#pragma GCC unroll 8
  for (std::size_t u = 0; u < kRows; ++u) {
    const Vec scale = hn::Set(d, scales[u]);
    const Vec bound = hn::Set(d, bounds[u]);
    hn::Mask<Tag> below[kVectors];  // False for NaN, which therefore counts as a hit.
#pragma GCC unroll 2
    for (std::size_t v = 0; v < kVectors; ++v) {
      const Vec score = hn::MulAdd(hn::ConvertTo(d, totals[u][v]), scale, hn::Load(d, strip.shifts + v * kLanes));
      below[v] = hn::Le(score, bound);
    }
    if (HWY_LIKELY(hn::AllTrue(d, hn::And(below[0], below[1])))) continue;
    std::uint32_t bits = ~(mask_to_bits(below[0]) | mask_to_bits(below[1]) << kLanes);
    if constexpr (kWidth < 32) bits &= (1U << kWidth) - 1;
    for (; bits != 0; bits &= bits - 1) {
      *hit++ = {static_cast<std::uint32_t>(query + u), static_cast<std::uint32_t>(std::countr_zero(bits))};
    }
  }
  return hit;
}

#else

inline constexpr std::size_t kWidth = 16;

template <std::size_t kRows, bool kPrefetches>
HWY_INLINE ScreenHit* find_tile_hits(const std::int8_t* bytes, std::size_t stride, const float* scales,
                                     const float* bounds, std::size_t query, const ScreenStrip& strip, ScreenHit* hit) {
  for (std::size_t u = 0; u < kRows; ++u) {
    std::int32_t totals[kWidth] = {};
    const std::int8_t* quads = strip.bytes;
    for (std::size_t k = 0; k < stride; k += kQuad, quads += kQuad * kWidth) {
      if (k % kBlock == 0) quads += kQuad * kWidth;
      for (std::size_t c = 0; c < kWidth; ++c) {
        for (std::size_t b = 0; b < kQuad; ++b) {
          totals[c] += (bytes[u * stride + k + b] - kQueryLimits.zero_point) * quads[c * kQuad + b];
        }
      }
    }
    for (std::size_t c = 0; c < kWidth; ++c) {
      const float score = static_cast<float>(totals[c]) * scales[u] + strip.shifts[c];
      if (!(score <= bounds[u])) *hit++ = {static_cast<std::uint32_t>(query + u), static_cast<std::uint32_t>(c)};
    }
  }
  return hit;
}

#endif

std::size_t screen_width_simd() {
  return kWidth;
}

std::size_t find_hits_simd(const ScreenQueries& queries, const ScreenStrip& strip, ScreenHit* hits) {
  const Tag8 d;
  ScreenHit* hit = hits;
  const auto strip_scale = hn::Set(d, strip.range.scale);
  const auto loss = hn::Set(d, strip.range.loss);
  const auto length = hn::Set(d, strip.range.length + strip.range.loss);
  const auto shift_loss = hn::Set(d, strip.shift_loss);
  for (std::size_t group = 0; group < queries.thresholds.size(); group += kQueryGroup) {
    HWY_ALIGN float scales[kQueryGroup];
    HWY_ALIGN float bounds[kQueryGroup];
    for (std::size_t i = 0; i < kQueryGroup; i += hn::Lanes(d)) {
      const std::size_t q = group + i;
      hn::Store(hn::Mul(hn::Load(d, queries.scales + q), strip_scale), d, scales + i);
      auto error = hn::MulAdd(hn::Load(d, queries.lengths + q), loss, shift_loss);
      error = hn::MulAdd(hn::Load(d, queries.losses + q), length, error);
      hn::Store(hn::Sub(hn::Load(d, queries.thresholds.data() + q), error), d, bounds + i);
    }
    if (const std::size_t left = queries.count - group; left <= kMaxUngroupedQueries) {
      for (std::size_t i = 0; i < left; ++i) {
        hit = find_tile_hits<1, true>(queries.bytes + (group + i) * queries.stride, queries.stride, scales + i,
                                      bounds + i, group + i, strip, hit);
      }
      break;
    }
    for (std::size_t i = 0; i < kQueryGroup; i += kTileRows) {
      const std::int8_t* const bytes = queries.bytes + (group + i) * queries.stride;
      hit = group + i == 0 ? find_tile_hits<kTileRows, true>(bytes, queries.stride, scales, bounds, 0, strip, hit)
                           : find_tile_hits<kTileRows, false>(bytes, queries.stride, scales + i, bounds + i, group + i,
                                                              strip, hit);
    }
  }
  return static_cast<std::size_t>(hit - hits);
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE
namespace concerto::cpu {

HWY_EXPORT(choose_quantization_simd);
HWY_EXPORT(quantize_row_simd);
HWY_EXPORT(screen_width_simd);
HWY_EXPORT(find_hits_simd);

Quantization choose_quantization(const float* row, std::size_t stride, const QuantizationLimits& form) {
  return HWY_DYNAMIC_DISPATCH(choose_quantization_simd)(row, stride, form);
}

float quantize_row(const float* row, std::size_t stride, const QuantizationLimits& form, const Quantization& range,
                   std::int8_t* bytes) {
  if (range.length == 0.0F || std::isinf(range.length)) {
    std::fill_n(bytes, stride, static_cast<std::int8_t>(form.zero_point));
    return range.length;
  }
  const float lost = HWY_DYNAMIC_DISPATCH(quantize_row_simd)(row, stride, form, range, bytes);
  return lost + relative_rounding_error(stride) * range.length + kSmallest;
}

std::size_t screen_width() {
  return HWY_DYNAMIC_DISPATCH(screen_width_simd)();
}

std::size_t strip_bytes(std::size_t stride) {
  return ((stride + kBlock - 1) / kBlock + stride / kQuad) * kQuad * screen_width();
}

void pack_strip(const std::int8_t* rows, std::size_t stride, std::int8_t* strip) {
  const std::size_t width = screen_width();
  for (std::size_t block = 0; block < stride; block += kBlock) {
    const std::size_t end = std::min(block + kBlock, stride);
    for (std::size_t c = 0; c < width; ++c) {
      const std::int8_t* const row = rows + c * stride;
      std::int16_t sums[2] = {0, 0};
      for (std::size_t k = block; k < end; k += kQuad) {
        std::memcpy(strip + ((k - block) / kQuad + 1) * kQuad * width + c * kQuad, row + k, kQuad);
        sums[0] = static_cast<std::int16_t>(sums[0] - kQueryLimits.zero_point * (row[k] + row[k + 1]));
        sums[1] = static_cast<std::int16_t>(sums[1] - kQueryLimits.zero_point * (row[k + 2] + row[k + 3]));
      }
      std::memcpy(strip + c * kQuad, sums, kQuad);
    }
    strip += ((end - block) / kQuad + 1) * kQuad * width;
  }
}

std::size_t find_hits(const ScreenQueries& queries, const ScreenStrip& strip, std::span<ScreenHit> hits) {
  CONCERTO_CHECK(hits.size() >= queries.thresholds.size() * screen_width(), "room for every pair");
  return HWY_DYNAMIC_DISPATCH(find_hits_simd)(queries, strip, hits.data());
}

}  // namespace concerto::cpu
#endif  // HWY_ONCE
