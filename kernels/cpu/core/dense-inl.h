// Dense building blocks in registers: sums of outer products, products of few vectors with a matrix, dot products and
// weighted sums of rows. Compiled once for each instruction set (Highway's foreach_target); included by the files of
// kernels/cpu that need them and by nothing else. Nothing here allocates, branches on data or knows the model.
//
// Matrices are row-major; every row length named `width` is a multiple of 16 floats and rows start on cache lines.
// Each output element is summed in one fixed order, whatever the tile that computes it, so that results do not depend
// on how rows are grouped.

#if defined(CONCERTO_KERNELS_CPU_DENSE_INL_H_) == defined(HWY_TARGET_TOGGLE)
#ifdef CONCERTO_KERNELS_CPU_DENSE_INL_H_
#undef CONCERTO_KERNELS_CPU_DENSE_INL_H_
#else
#define CONCERTO_KERNELS_CPU_DENSE_INL_H_
#endif

#include <cstddef>
#include <cstdint>

#include <hwy/cache_control.h>
#include <hwy/highway.h>

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {
namespace hn = hwy::HWY_NAMESPACE;

using Tag = hn::CappedTag<float, 16>;
using Vec = hn::Vec<Tag>;
/// For blocks of eight: eight lanes, or one in portable code.
using Tag8 = hn::CappedTag<float, 8>;
using Vec8 = hn::Vec<Tag8>;
/// Floats in a vector: 16, 8 or 1.
inline constexpr std::size_t kLanes = hn::MaxLanes(Tag());
/// A register tile is kTileRows x (up to kTileVectors vectors) of accumulators: 24 of 32 registers, or 12 of 16.
inline constexpr std::size_t kTileRows = kLanes == 16 ? 8 : 4;
inline constexpr std::size_t kTileVectors = kLanes == 1 ? 2 : 3;
/// Rows that dot products and weighted sums take at a time.
inline constexpr std::size_t kGroup = 8;

/// Calls visit(tile[i][j], i, j) row by row, unrolled, so that the tile can stay in registers.
template <class V, std::size_t kRows, std::size_t kColumns, class Visit>
HWY_INLINE void for_each_of_tile(V (&tile)[kRows][kColumns], const Visit& visit) {
#pragma GCC unroll 16
  for (std::size_t i = 0; i < kRows; ++i) {
#pragma GCC unroll 4
    for (std::size_t j = 0; j < kColumns; ++j) visit(tile[i][j], i, j);
  }
}

/// Keeps the compiler from loading a vector again for each use.
template <class V>
HWY_INLINE V in_register(V v) {
#if HWY_ARCH_X86 && HWY_MAX_BYTES >= 32
  asm("" : "+v"(v.raw));
#endif
  return v;
}

/// How a tile multiplies its operands.
struct Products {
  static HWY_INLINE Vec add(Vec a, Vec b, Vec sum) { return hn::MulAdd(a, b, sum); }
};

/// c[i][v] += scale * sum over k < depth of a[k * a_step + i] * b[k * b_step + v], for kRows rows i and kVectors
/// vectors v. 2 * depth * kRows * kVectors * kLanes flops.
template <std::size_t kRows, std::size_t kVectors, class Multiply = Products>
HWY_INLINE void outer_tile(std::size_t depth, const float* HWY_RESTRICT a, std::size_t a_step,
                           const float* HWY_RESTRICT b, std::size_t b_step, float scale, float* HWY_RESTRICT c,
                           std::size_t c_step) {
  const Tag d;
  Vec sums[kRows][kVectors];
#pragma GCC unroll 16
  for (std::size_t i = 0; i < kRows; ++i) {
#pragma GCC unroll 4
    for (std::size_t v = 0; v < kVectors; ++v) sums[i][v] = hn::Zero(d);
  }
#pragma GCC unroll 2
  for (std::size_t k = 0; k < depth; ++k) {
    Vec right[kVectors];
#pragma GCC unroll 4
    for (std::size_t v = 0; v < kVectors; ++v) right[v] = hn::Load(d, b + v * kLanes);
#pragma GCC unroll 16
    for (std::size_t i = 0; i < kRows; ++i) {
      const Vec left = hn::Set(d, a[i]);
#pragma GCC unroll 4
      for (std::size_t v = 0; v < kVectors; ++v) sums[i][v] = Multiply::add(left, right[v], sums[i][v]);
    }
    a += a_step;
    b += b_step;
  }
  const Vec factor = hn::Set(d, scale);
#pragma GCC unroll 16
  for (std::size_t i = 0; i < kRows; ++i) {
#pragma GCC unroll 4
    for (std::size_t v = 0; v < kVectors; ++v) {
      float* to = c + i * c_step + v * kLanes;
      hn::Store(hn::MulAdd(factor, sums[i][v], hn::Load(d, to)), d, to);
    }
  }
}

/// outer_tile over any number of vectors: the row of tiles that starts at column vector 0 of b and c.
template <std::size_t kRows, class Multiply = Products>
HWY_INLINE void outer_tile_row(std::size_t depth, const float* a, std::size_t a_step, const float* b,
                               std::size_t b_step, std::size_t vectors, float scale, float* c, std::size_t c_step) {
  while (vectors != 0) {
    // 4 = 2 + 2 rather than 3 + 1: narrow tiles wait for loads.
    const std::size_t take = vectors == 4 ? 2 : vectors < kTileVectors ? vectors : kTileVectors;
    if (take == 3) {
      if constexpr (kTileVectors >= 3) outer_tile<kRows, 3, Multiply>(depth, a, a_step, b, b_step, scale, c, c_step);
    } else if (take == 2) {
      outer_tile<kRows, 2, Multiply>(depth, a, a_step, b, b_step, scale, c, c_step);
    } else {
      outer_tile<kRows, 1, Multiply>(depth, a, a_step, b, b_step, scale, c, c_step);
    }
    b += take * kLanes;
    c += take * kLanes;
    vectors -= take;
  }
}

/// Upper triangle (whole vectors: some elements left of the diagonal are written too, and mean nothing) of
/// c += scale * sum over k of left_k^T right_k, where left and right are `depth` rows of `width` floats, `step` apart.
/// left == right, or left is right with weighted rows.
/// between(i) is called before the tiles of rows [i, i + kTileRows): a place to ask for memory that is needed next.
template <class Multiply = Products, class Between>
HWY_INLINE void add_outer_products(std::size_t depth, const float* left, const float* right, std::size_t step,
                                   std::size_t width, float scale, float* c, std::size_t c_step,
                                   const Between& between) {
  for (std::size_t i = 0; i < width; i += kTileRows) {
    between(i);
    const std::size_t j = i / kLanes * kLanes;
    outer_tile_row<kTileRows, Multiply>(depth, left + i, step, right + j, step, (width - j) / kLanes, scale,
                                        c + i * c_step + j, c_step);
  }
}

template <class Multiply = Products>
HWY_INLINE void add_outer_products(std::size_t depth, const float* left, const float* right, std::size_t step,
                                   std::size_t width, float scale, float* c, std::size_t c_step) {
  add_outer_products<Multiply>(depth, left, right, step, width, scale, c, c_step, [](std::size_t) {});
}

/// sums[u][v] += p_u[k] * m[k * m_step + v], summed over k < depth, for kRows vectors p_u = p + u * p_step. `m` may
/// have any alignment.
template <std::size_t kRows, std::size_t kVectors>
HWY_INLINE void add_products(std::size_t depth, const float* HWY_RESTRICT p, std::size_t p_step,
                             const float* HWY_RESTRICT m, std::size_t m_step, Vec (&sums)[kRows][kVectors]) {
  const Tag d;
  for (std::size_t k = 0; k < depth; ++k) {
    Vec right[kVectors];
#pragma GCC unroll 4
    for (std::size_t v = 0; v < kVectors; ++v) right[v] = hn::LoadU(d, m + v * kLanes);
#pragma GCC unroll 16
    for (std::size_t u = 0; u < kRows; ++u) {
      const Vec left = hn::Set(d, p[u * p_step + k]);
#pragma GCC unroll 4
      for (std::size_t v = 0; v < kVectors; ++v) sums[u][v] = hn::MulAdd(left, right[v], sums[u][v]);
    }
    m += m_step;
  }
}

/// out_u[v] = sum over k < depth of p_u[k] * m[k * m_step + v] for kRows vectors p_u = p + u * p_step. `m` may have any
/// alignment.
template <std::size_t kRows, std::size_t kVectors>
HWY_INLINE void product_tile(std::size_t depth, const float* HWY_RESTRICT p, std::size_t p_step,
                             const float* HWY_RESTRICT m, std::size_t m_step, float* HWY_RESTRICT out,
                             std::size_t out_step) {
  const Tag d;
  Vec sums[kRows][kVectors];
#pragma GCC unroll 16
  for (std::size_t u = 0; u < kRows; ++u) {
#pragma GCC unroll 4
    for (std::size_t v = 0; v < kVectors; ++v) sums[u][v] = hn::Zero(d);
  }
  add_products(depth, p, p_step, m, m_step, sums);
#pragma GCC unroll 16
  for (std::size_t u = 0; u < kRows; ++u) {
#pragma GCC unroll 4
    for (std::size_t v = 0; v < kVectors; ++v) hn::Store(sums[u][v], d, out + u * out_step + v * kLanes);
  }
}

template <std::size_t kRows>
HWY_INLINE void product_tile_row(std::size_t depth, const float* p, std::size_t p_step, const float* m,
                                 std::size_t m_step, std::size_t vectors, float* out, std::size_t out_step) {
  while (vectors != 0) {
    const std::size_t take = vectors == 4 ? 2 : vectors < kTileVectors ? vectors : kTileVectors;
    if (take == 3) {
      if constexpr (kTileVectors >= 3) product_tile<kRows, 3>(depth, p, p_step, m, m_step, out, out_step);
    } else if (take == 2) {
      product_tile<kRows, 2>(depth, p, p_step, m, m_step, out, out_step);
    } else {
      product_tile<kRows, 1>(depth, p, p_step, m, m_step, out, out_step);
    }
    m += take * kLanes;
    out += take * kLanes;
    vectors -= take;
  }
}

/// out_u = p_u * m for `count` row vectors p_u of `depth` floats and m of depth x width; any count.
HWY_INLINE void multiply_rows(std::size_t count, const float* p, std::size_t p_step, std::size_t depth, const float* m,
                              std::size_t m_step, std::size_t width, float* out, std::size_t out_step) {
  const std::size_t vectors = width / kLanes;
  while (count >= kTileRows) {
    product_tile_row<kTileRows>(depth, p, p_step, m, m_step, vectors, out, out_step);
    p += kTileRows * p_step;
    out += kTileRows * out_step;
    count -= kTileRows;
  }
  for (; count >= 2; count -= 2, p += 2 * p_step, out += 2 * out_step) {
    product_tile_row<2>(depth, p, p_step, m, m_step, vectors, out, out_step);
  }
  if (count == 1) product_tile_row<1>(depth, p, p_step, m, m_step, vectors, out, out_step);
}

#if HWY_MAX_BYTES >= 32
/// The sum of a vector's halves; a vector of eight is itself.
HWY_INLINE Vec8 fold_to_eight(Vec8 v) {
  return v;
}
#if HWY_MAX_BYTES >= 64
HWY_INLINE Vec8 fold_to_eight(Vec v) {
  const Tag8 d8;
  return hn::Add(hn::LowerHalf(d8, v), hn::UpperHalf(d8, v));
}
#endif

/// The eight sums of eight vectors, of eight or sixteen lanes.
template <class V>
HWY_INLINE void sum_each(const V (&sums)[kGroup], float* HWY_RESTRICT totals) {
  const Tag8 d8;
  const hn::Repartition<double, Tag8> d64;
  Vec8 pairs[4];
#pragma GCC unroll 4
  for (std::size_t r = 0; r < 4; ++r) {
    const Vec8 first = fold_to_eight(sums[2 * r]);
    const Vec8 second = fold_to_eight(sums[2 * r + 1]);
    pairs[r] = hn::Add(hn::InterleaveLower(d8, first, second), hn::InterleaveUpper(d8, first, second));
  }
  Vec8 fours[2];
#pragma GCC unroll 2
  for (std::size_t r = 0; r < 2; ++r) {
    const auto first = hn::BitCast(d64, pairs[2 * r]);
    const auto second = hn::BitCast(d64, pairs[2 * r + 1]);
    fours[r] = hn::Add(hn::BitCast(d8, hn::InterleaveLower(d64, first, second)),
                       hn::BitCast(d8, hn::InterleaveUpper(d64, first, second)));
  }
  hn::Store(hn::Add(hn::ConcatLowerLower(d8, fours[1], fours[0]), hn::ConcatUpperUpper(d8, fours[1], fours[0])), d8,
            totals);
}
#else
/// The eight sums of eight vectors.
template <class V>
HWY_INLINE void sum_each(const V (&sums)[kGroup], float* HWY_RESTRICT totals) {
  const Tag d;
  for (std::size_t r = 0; r < kGroup; ++r) totals[r] = hn::GetLane(hn::SumOfLanes(d, sums[r]));
}
#endif

/// dots[r] = rows[r] . x for eight rows.
HWY_INLINE void dot_group(const float* const (&rows)[kGroup], const float* HWY_RESTRICT x, std::size_t width,
                          float* HWY_RESTRICT dots) {
  const Tag d;
  Vec sums[kGroup];
#pragma GCC unroll 8
  for (std::size_t r = 0; r < kGroup; ++r) sums[r] = hn::Zero(d);
  for (std::size_t j = 0; j < width; j += kLanes) {
    const Vec part = hn::Load(d, x + j);
#pragma GCC unroll 8
    for (std::size_t r = 0; r < kGroup; ++r) sums[r] = hn::MulAdd(hn::Load(d, rows[r] + j), part, sums[r]);
  }
  sum_each(sums, dots);
}

/// out += sum over eight rows of coefficients[r] * rows[r].
HWY_INLINE void add_group(const float* const (&rows)[kGroup], const float* HWY_RESTRICT coefficients, std::size_t width,
                          float* HWY_RESTRICT out) {
  const Tag d;
  Vec factors[kGroup];
#pragma GCC unroll 8
  for (std::size_t r = 0; r < kGroup; ++r) factors[r] = hn::Set(d, coefficients[r]);
  for (std::size_t j = 0; j < width; j += kLanes) {
    Vec even = hn::Load(d, out + j);
    Vec odd = hn::Mul(factors[1], hn::Load(d, rows[1] + j));
#pragma GCC unroll 4
    for (std::size_t r = 0; r < kGroup; r += 2) even = hn::MulAdd(factors[r], hn::Load(d, rows[r] + j), even);
#pragma GCC unroll 4
    for (std::size_t r = 3; r < kGroup; r += 2) odd = hn::MulAdd(factors[r], hn::Load(d, rows[r] + j), odd);
    hn::Store(hn::Add(even, odd), d, out + j);
  }
}

/// to(c)[r] = from(r)[c] for eight rows of eight floats, which both functions give aligned.
template <class From, class To>
HWY_INLINE void transpose_eight(const From& from, const To& to) {
#if HWY_MAX_BYTES >= 32
  const Tag8 d;
  const hn::Half<Tag8> d4;
  const hn::Repartition<double, Tag8> d64;
#pragma GCC unroll 2
  for (std::size_t c = 0; c < kGroup; c += 4) {
    Vec8 rows[4];
#pragma GCC unroll 4
    for (std::size_t r = 0; r < 4; ++r)
      rows[r] = hn::Combine(d, hn::Load(d4, from(r + 4) + c), hn::Load(d4, from(r) + c));
    const auto low01 = hn::BitCast(d64, hn::InterleaveLower(d, rows[0], rows[1]));
    const auto low23 = hn::BitCast(d64, hn::InterleaveLower(d, rows[2], rows[3]));
    const auto high01 = hn::BitCast(d64, hn::InterleaveUpper(d, rows[0], rows[1]));
    const auto high23 = hn::BitCast(d64, hn::InterleaveUpper(d, rows[2], rows[3]));
    hn::Store(hn::BitCast(d, hn::InterleaveLower(d64, low01, low23)), d, to(c));
    hn::Store(hn::BitCast(d, hn::InterleaveUpper(d64, low01, low23)), d, to(c + 1));
    hn::Store(hn::BitCast(d, hn::InterleaveLower(d64, high01, high23)), d, to(c + 2));
    hn::Store(hn::BitCast(d, hn::InterleaveUpper(d64, high01, high23)), d, to(c + 3));
  }
#else
  for (std::size_t c = 0; c < kGroup; ++c) {
    for (std::size_t r = 0; r < kGroup; ++r) to(c)[r] = from(r)[c];
  }
#endif
}

/// a . b
HWY_INLINE float dot(const float* HWY_RESTRICT a, const float* HWY_RESTRICT b, std::size_t width) {
  const Tag d;
  Vec first = hn::Zero(d);
  Vec second = hn::Zero(d);
  std::size_t j = 0;
  for (; j + 2 * kLanes <= width; j += 2 * kLanes) {
    first = hn::MulAdd(hn::Load(d, a + j), hn::Load(d, b + j), first);
    second = hn::MulAdd(hn::Load(d, a + j + kLanes), hn::Load(d, b + j + kLanes), second);
  }
  for (; j < width; j += kLanes) first = hn::MulAdd(hn::Load(d, a + j), hn::Load(d, b + j), first);
  return hn::GetLane(hn::SumOfLanes(d, hn::Add(first, second)));
}

/// y = a * x + b * y
HWY_INLINE void scale_add(float a, const float* HWY_RESTRICT x, float b, float* HWY_RESTRICT y, std::size_t width) {
  const Tag d;
  const Vec va = hn::Set(d, a);
  const Vec vb = hn::Set(d, b);
  for (std::size_t j = 0; j < width; j += kLanes) {
    hn::Store(hn::MulAdd(va, hn::Load(d, x + j), hn::Mul(vb, hn::Load(d, y + j))), d, y + j);
  }
}

/// Short rows are copied faster by a loop than by a call of memcpy, which the compiler would substitute.
HWY_INLINE void copy_row(const float* HWY_RESTRICT from, std::size_t width, float* HWY_RESTRICT to) {
  const Tag d;
#pragma GCC unroll 2
  for (std::size_t j = 0; j < width; j += kLanes) hn::Store(in_register(hn::Load(d, from + j)), d, to + j);
}

/// Asks for the cache lines of one row.
HWY_INLINE void prefetch_row(const float* row, std::size_t width) {
  for (std::size_t j = 0; j < width; j += 16) hwy::Prefetch(row + j);
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#endif  // per-target include guard
