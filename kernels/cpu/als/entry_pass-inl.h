// The two halves of a pass of conjugate gradient over a block of a row's entries: products of their rows with a vector,
// and a weighted sum of the same rows. Rows are read where they lie in the table. The first half leaves them in the L1
// cache for the second, and both ask for the next block, so that memory is busy all the time.
//
// kWidth is the width of rows where the compiler knows it, else 0. Compiled once for each instruction set.

#if defined(CONCERTO_KERNELS_CPU_ENTRY_PASS_INL_H_) == defined(HWY_TARGET_TOGGLE)
#ifdef CONCERTO_KERNELS_CPU_ENTRY_PASS_INL_H_
#undef CONCERTO_KERNELS_CPU_ENTRY_PASS_INL_H_
#else
#define CONCERTO_KERNELS_CPU_ENTRY_PASS_INL_H_
#endif

#include <algorithm>

#include "concerto/base/ids.hpp"

#include "core/dense-inl.h"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

inline constexpr std::size_t kLineFloats = 16;
inline constexpr std::size_t kMostBlockEntries = 32;

/// Entries of a block: whole groups, 8 KB of rows.
constexpr std::size_t block_entries(std::size_t width) {
  return std::clamp<std::size_t>(2048 / width / kGroup * kGroup, kGroup, kMostBlockEntries);
}

/// Up to block_entries() rows of a table.
template <std::size_t kWidth>
struct EntryBlock {
  const float* table;
  std::size_t any_width;
  const RowIndex* columns;  ///< two whole blocks of them can be read, and name rows of the table
  std::size_t count;

  [[nodiscard]] std::size_t width() const { return kWidth != 0 ? kWidth : any_width; }
  [[nodiscard]] const float* row(std::size_t k, std::size_t first = 0) const {
    const float* begin = table + first + columns[k] * width();
    asm("" : "+r"(begin));  // one register for the row, where the compiler would keep one for each offset into it
    return begin;
  }
  [[nodiscard]] const float* ahead(std::size_t k, std::size_t first = 0) const {
    return row(k + block_entries(width()), first);
  }
};

/// dots[k] = row k . x, for whole groups. Asks for one in kEvery cache lines of the next block.
template <std::size_t kEvery, std::size_t kWidth>
HWY_INLINE void block_products(const EntryBlock<kWidth>& block, const float* HWY_RESTRICT x, float* HWY_RESTRICT dots) {
  const Tag d;
  const std::size_t width = block.width();
  for (std::size_t k = 0; k < block.count; k += kGroup) {
    const float* rows[kGroup];
    Vec sums[kGroup];
    const auto ask_for = [&](std::size_t r) __attribute__((always_inline)) {  // g++ drops a call that only prefetches
      const float* next = block.ahead(k + r);
      for (std::size_t j = 0; j < width; j += kEvery * kLineFloats) hwy::Prefetch(next + j);
    };
    const auto multiply = [&](std::size_t begin, std::size_t end) HWY_ATTR {
      for (std::size_t j = begin; j < end; j += kLanes) {
        const Vec part = hn::Load(d, x + j);
#pragma GCC unroll 8
        for (std::size_t r = 0; r < kGroup; ++r) sums[r] = hn::MulAdd(hn::Load(d, rows[r] + j), part, sums[r]);
      }
    };
#pragma GCC unroll 8
    for (std::size_t r = 0; r < kGroup; ++r) {
      rows[r] = block.row(k + r);
      sums[r] = hn::Zero(d);
    }
    if constexpr (kWidth >= kGroup * kLanes) {
#pragma GCC unroll 8
      for (std::size_t r = 0; r < kGroup; ++r) {
        ask_for(r);
        multiply(r * (kWidth / kGroup), (r + 1) * (kWidth / kGroup));
      }
    } else {
      for (std::size_t r = 0; r < kGroup; ++r) ask_for(r);
      multiply(0, width);
    }
    sum_each(sums, dots + k);
  }
}

/// add_block for kVectors vectors from column `first`, whose sums stay in registers.
template <std::size_t kVectors, std::size_t kEvery, std::size_t kWidth>
HWY_INLINE void add_block_columns(const EntryBlock<kWidth>& block, const float* HWY_RESTRICT coefficients,
                                  std::size_t first, float* HWY_RESTRICT out) {
  const Tag d;
  Vec sums[kVectors];
#pragma GCC unroll 8
  for (std::size_t v = 0; v < kVectors; ++v) sums[v] = hn::Zero(d);
  for (std::size_t k = 0; k < block.count; ++k) {
    if constexpr (kEvery != 0) {
      const float* next = block.ahead(k, first);
      for (std::size_t j = (kEvery - 1) * kLineFloats; j < kVectors * kLanes; j += kEvery * kLineFloats)
        hwy::Prefetch(next + j);
    }
    const float* row = block.row(k, first);
    const Vec coefficient = hn::Set(d, coefficients[k]);
#pragma GCC unroll 8
    for (std::size_t v = 0; v < kVectors; ++v)
      sums[v] = hn::MulAdd(coefficient, hn::Load(d, row + v * kLanes), sums[v]);
  }
#pragma GCC unroll 8
  for (std::size_t v = 0; v < kVectors; ++v) {
    float* to = out + first + v * kLanes;
    hn::Store(hn::Add(sums[v], hn::Load(d, to)), d, to);
  }
}

/// out += sum of coefficients[k] * row k. Asks for the last of each kEvery cache lines of the next block; 0: for none.
template <std::size_t kEvery, std::size_t kWidth>
HWY_INLINE void add_block(const EntryBlock<kWidth>& block, const float* coefficients, float* out) {
  const std::size_t vectors = block.width() / kLanes;
  for (std::size_t v = 0; v + 8 <= vectors; v += 8) add_block_columns<8, kEvery>(block, coefficients, v * kLanes, out);
  if ((vectors & 4U) != 0) add_block_columns<4, kEvery>(block, coefficients, vectors / 8 * 8 * kLanes, out);
  if ((vectors & 2U) != 0) add_block_columns<2, kEvery>(block, coefficients, vectors / 4 * 4 * kLanes, out);
  if ((vectors & 1U) != 0) add_block_columns<1, kEvery>(block, coefficients, (vectors - 1) * kLanes, out);
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#endif  // per-target include guard
