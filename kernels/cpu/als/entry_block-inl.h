// The two halves of a pass over a block of a row's interactions: the dot products of their fixed rows with a vector,
// and a weighted sum of the same rows. The rows are read directly from the factor matrix, and the first half leaves
// them in the L1 cache for the second. Compiled once for each instruction set.

#if defined(CONCERTO_KERNELS_CPU_ENTRY_BLOCK_INL_H_) == defined(HWY_TARGET_TOGGLE)
#ifdef CONCERTO_KERNELS_CPU_ENTRY_BLOCK_INL_H_
#undef CONCERTO_KERNELS_CPU_ENTRY_BLOCK_INL_H_
#else
#define CONCERTO_KERNELS_CPU_ENTRY_BLOCK_INL_H_
#endif

#include "concerto/base/ids.hpp"

#include "core/bf16-inl.h"
#include "core/row_system.hpp"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

inline constexpr std::size_t kLineFloats = 16;

/// The fixed rows of a block of interactions. `kWidth` is the row width if it is known at compile time, and 0
/// otherwise.
template <std::size_t kWidth, bool kIsRounded = false>
struct EntryBlock {
  const float* table;
  std::size_t runtime_width;
  /// The indices of the rows. `group_dot_products` reads them in whole groups of `kGroup`, even beyond `count`.
  const RowIndex* columns;
  std::size_t count;
  /// The indices of the next block's rows, for prefetching. Must be as long as `columns`.
  const RowIndex* next = nullptr;

  /// Returns the number of floats that `columns` factors occupy.
  [[nodiscard]] static constexpr std::size_t floats(std::size_t columns) { return kIsRounded ? columns / 2 : columns; }
  [[nodiscard]] std::size_t width() const { return kWidth != 0 ? kWidth : runtime_width; }
  [[nodiscard]] std::size_t stride() const { return kIsRounded ? rounded_stride(width()) : width(); }
  [[nodiscard]] const float* row(RowIndex column, std::size_t first = 0) const {
    const float* begin = table + floats(first) + column * stride();
    asm("" : "+r"(begin));  // Makes the compiler use one register for the row instead of one for each offset into it.
    return begin;
  }
};

/// Computes dots[r] = row(k + r) . x for a group of `kGroup` rows. Prefetches one in every `kEvery` cache lines of the
/// next block, or nothing if `kEvery` is 0.
template <std::size_t kEvery, std::size_t kWidth, bool kIsRounded>
HWY_INLINE void group_dot_products(const EntryBlock<kWidth, kIsRounded>& block, std::size_t k, const float* HWY_RESTRICT x,
                               float* HWY_RESTRICT dots) {
  const Tag d;
  const float* rows[kGroup];
  Vec sums[kGroup];
  const auto prefetch = [&](std::size_t begin, std::size_t end) __attribute__((always_inline)) {
    // Without always_inline, g++ drops a call that only prefetches.
    for (std::size_t r = begin; kEvery != 0 && r < end; ++r) {
      const float* next = block.row(block.next[k + r]);
      for (std::size_t j = 0; j < block.stride(); j += kEvery * kLineFloats) hwy::Prefetch(next + j);
    }
  };
  const auto multiply = [&](std::size_t v) __attribute__((always_inline)) HWY_ATTR {
    const Vec part = hn::LoadU(d, x + v * kLanes);
#pragma GCC unroll 8
    for (std::size_t r = 0; r < kGroup; ++r) sums[r] = hn::MulAdd(load_vector<kIsRounded>(rows[r], v), part, sums[r]);
  };
  const auto multiply_pair = [&](std::size_t pair) __attribute__((always_inline)) HWY_ATTR {
    const Vec even = hn::LoadU(d, x + 2 * pair * kLanes);
    const Vec odd = hn::LoadU(d, x + (2 * pair + 1) * kLanes);
#pragma GCC unroll 8
    for (std::size_t r = 0; r < kGroup; ++r) {
      const float* const both = rows[r] + pair * block.floats(2 * kLanes);
      sums[r] = hn::MulAdd(load_vector<kIsRounded>(both, 0), even, sums[r]);
      sums[r] = hn::MulAdd(load_vector<kIsRounded>(both, 1), odd, sums[r]);
    }
  };
#pragma GCC unroll 8
  for (std::size_t r = 0; r < kGroup; ++r) {
    rows[r] = block.row(block.columns[k + r]);
    sums[r] = hn::Zero(d);
  }
  if constexpr (kWidth != 0) {
    constexpr std::size_t kPairs = kWidth / (2 * kLanes);
#pragma GCC unroll 8
    for (std::size_t pair = 0; pair < kPairs; ++pair) {
      prefetch(pair * kGroup / kPairs, (pair + 1) * kGroup / kPairs);
      multiply_pair(pair);
    }
  } else {
    const std::size_t vectors = block.width() / kLanes;
    prefetch(0, kGroup);
    for (std::size_t pair = 0; pair < vectors / 2; ++pair) multiply_pair(pair);
    if (kLanes == 16 && vectors % 2 != 0) multiply(vectors / 2 * 2);
  }
  sum_each(sums, dots);
}

/// Computes `kVectors` SIMD vectors of the result of `add_weighted_rows`, starting at column `first`. The sums stay in
/// registers.
template <std::size_t kVectors, std::size_t kEvery, std::size_t kWidth, bool kIsRounded>
HWY_INLINE void add_weighted_columns(const EntryBlock<kWidth, kIsRounded>& block, const float* HWY_RESTRICT coefficients,
                                  std::size_t first, float* HWY_RESTRICT out) {
  const Tag d;
  Vec sums[kVectors];
#pragma GCC unroll 8
  for (std::size_t v = 0; v < kVectors; ++v) sums[v] = hn::Zero(d);
  for (std::size_t k = 0; k < block.count; ++k) {
    if constexpr (kEvery != 0) {
      const float* next = block.row(block.next[k], first);
      for (std::size_t j = (kEvery - 1) * kLineFloats; j < block.floats(kVectors * kLanes); j += kEvery * kLineFloats)
        hwy::Prefetch(next + j);
    }
    const float* row = block.row(block.columns[k], first);
    const Vec coefficient = hn::Set(d, coefficients[k]);
#pragma GCC unroll 8
    for (std::size_t v = 0; v < kVectors; ++v)
      sums[v] = hn::MulAdd(coefficient, load_vector<kIsRounded>(row, v), sums[v]);
  }
#pragma GCC unroll 8
  for (std::size_t v = 0; v < kVectors; ++v) {
    float* to = out + first + v * kLanes;
    hn::StoreU(hn::Add(sums[v], hn::LoadU(d, to)), d, to);
  }
}

/// Adds the sum of coefficients[k] * row k to `out`. Prefetches the last of every `kEvery` cache lines of the next
/// block, or nothing if `kEvery` is 0.
template <std::size_t kEvery, std::size_t kWidth, bool kIsRounded>
HWY_INLINE void add_weighted_rows(const EntryBlock<kWidth, kIsRounded>& block, const float* coefficients, float* out) {
  const std::size_t vectors = block.width() / kLanes;
  for (std::size_t v = 0; v + 8 <= vectors; v += 8) add_weighted_columns<8, kEvery>(block, coefficients, v * kLanes, out);
  if ((vectors & 4U) != 0) add_weighted_columns<4, kEvery>(block, coefficients, vectors / 8 * 8 * kLanes, out);
  if ((vectors & 2U) != 0) add_weighted_columns<2, kEvery>(block, coefficients, vectors / 4 * 4 * kLanes, out);
  if ((vectors & 1U) != 0) add_weighted_columns<1, kEvery>(block, coefficients, (vectors - 1) * kLanes, out);
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#endif  // per-target include guard
