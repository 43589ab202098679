// Solves small symmetric positive definite systems eight at a time, one in each SIMD lane. A single small system stalls
// on its chain of divisions, and half of the lanes are unused along its diagonal. A batch keeps all lanes busy.
//
// The factorization L L^T is left-looking, in tiles of 3 rows and 4 columns. The right sides are stored as extra rows
// of the matrix, so the factorization also solves L z = b. A system's result depends neither on its lane nor on the
// other systems.

#if defined(CONCERTO_KERNELS_CPU_BATCHED_CHOLESKY_INL_H_) == defined(HWY_TARGET_TOGGLE)
#ifdef CONCERTO_KERNELS_CPU_BATCHED_CHOLESKY_INL_H_
#undef CONCERTO_KERNELS_CPU_BATCHED_CHOLESKY_INL_H_
#else
#define CONCERTO_KERNELS_CPU_BATCHED_CHOLESKY_INL_H_
#endif

#include <algorithm>

#include "core/dense-inl.h"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

/// A batch of `kGroup` systems of the same size, stored with their elements interleaved. The size must be a multiple of
/// `kGroup`.
class SystemBatch {
 public:
  static constexpr std::size_t required_floats(std::size_t size, std::size_t sides) { return offset(size + sides); }

  /// `memory` must be aligned and hold `required_floats(size, sides)` floats. `sides` is the number of right sides per
  /// system.
  SystemBatch(float* memory, std::size_t size, std::size_t sides) : memory_(memory), size_(size), sides_(sides) {}

  /// Solves the systems that start at `first` with a stride of `apart` floats. Each system consists of the upper
  /// triangle of its matrix, in rows of `size` floats, followed by its right sides, which are overwritten with the
  /// solutions. If a matrix is not positive definite in single precision, its solutions contain NaN. Takes size^3 / 3
  /// flops per system and 2 * size^2 per right side.
  void solve(float* first, std::size_t apart) {
    // The unknowns are numbered in reverse, which turns the upper triangle into a lower one.
    const auto outside = [&](std::size_t i, std::size_t j) {
      float* block = first + (i < size_ ? size_ - i : i + 1) * size_ - kGroup - j;
      return [block, apart](std::size_t system) { return block + system * apart; };
    };
    const auto inside = [&](std::size_t i, std::size_t j) {
      return [last = at(i, j + kGroup - 1)](std::size_t column) { return last - column * kGroup; };
    };
    for (std::size_t i = 0; i < size_ + sides_; ++i) {
      for (std::size_t j = 0; j <= i && j < size_; j += kGroup) transpose_eight(outside(i, j), inside(i, j));
    }
    for (std::size_t lane = 0; lane < kGroup; lane += hn::Lanes(Tag8())) {
      SystemBatch part(memory_ + lane, size_, sides_);
      part.factor();
      for (std::size_t side = 0; side < sides_; ++side) part.substitute_back(size_ + side);
    }
    for (std::size_t i = size_; i < size_ + sides_; ++i) {
      for (std::size_t j = 0; j < size_; j += kGroup) transpose_eight(inside(i, j), outside(i, j));
    }
  }

 private:
  static constexpr std::size_t kColumns = 4;

  /// Returns the offset of row `i` in the packed lower triangle. Rows must be filled in ascending order, because
  /// filling a row writes beyond its diagonal into the rows after it.
  static constexpr std::size_t offset(std::size_t i) { return i * (i + 1) / 2 * kGroup; }
  [[nodiscard]] float* at(std::size_t i, std::size_t j) const { return memory_ + offset(i) + j * kGroup; }

  /// Computes the Cholesky factor in place. The diagonal stores the reciprocals 1 / L_jj.
  HWY_NOINLINE void factor() {
    const std::size_t end = size_ + sides_;
    for (std::size_t j = 0; j < size_; j += kColumns) {
      factor_diagonal_tile(j);
      std::size_t i = j + kColumns;
      for (; i + 3 <= end && i + 4 != end; i += 3) solve_tile<3>(i, j);
      for (; i + 2 <= end; i += 2) solve_tile<2>(i, j);
      if (i < end) solve_tile<1>(i, j);
    }
  }

  HWY_INLINE void factor_diagonal_tile(std::size_t j) {
    const Tag8 d;
    float* const rows[kColumns] = {at(j, 0), at(j + 1, 0), at(j + 2, 0), at(j + 3, 0)};
    Vec8 tile[kColumns][kColumns];
    for_each_of_tile(tile, [&](Vec8& sum, std::size_t r, std::size_t c)
                               HWY_ATTR { sum = c <= r ? hn::Load(d, rows[r] + (j + c) * kGroup) : hn::Zero(d); });
    for (std::size_t k = 0; k < j * kGroup; k += kGroup) {
      for_each_of_tile(tile, [&](Vec8& sum, std::size_t r, std::size_t c) HWY_ATTR {
        if (c <= r) sum = hn::NegMulAdd(hn::Load(d, rows[r] + k), hn::Load(d, rows[c] + k), sum);
      });
    }
#pragma GCC unroll 4
    for (std::size_t k = 0; k < kColumns; ++k) {
      // The next pivot depends only on the division, so it need not wait for the square root.
      const Vec8 inverse = hn::Div(hn::Set(d, 1.0F), tile[k][k]);
      const Vec8 root = hn::Mul(hn::Sqrt(tile[k][k]), inverse);
      for_each_of_tile(tile, [&](Vec8& sum, std::size_t r, std::size_t c) HWY_ATTR {
        if (c == k && r >= k) hn::Store(r == k ? root : hn::Mul(sum, root), d, rows[r] + (j + k) * kGroup);
        if (c > k && c <= r) sum = hn::NegMulAdd(hn::Mul(tile[r][k], inverse), tile[c][k], sum);
      });
    }
  }

  template <std::size_t kRows>
  HWY_INLINE void solve_tile(std::size_t i, std::size_t j) {
    const Tag8 d;
    const float* const above[kColumns] = {at(j, 0), at(j + 1, 0), at(j + 2, 0), at(j + 3, 0)};
    float* rows[kRows];
#pragma GCC unroll 4
    for (std::size_t r = 0; r < kRows; ++r) rows[r] = at(i + r, 0);
    Vec8 tile[kColumns][kRows];
    for_each_of_tile(
        tile, [&](Vec8& sum, std::size_t c, std::size_t r) HWY_ATTR { sum = hn::Load(d, rows[r] + (j + c) * kGroup); });
    for (std::size_t k = 0; k < j * kGroup; k += kGroup) {
      Vec8 own[kRows];
      Vec8 other = hn::Zero(d);
      for_each_of_tile(tile, [&](Vec8& sum, std::size_t c, std::size_t r) HWY_ATTR {
        if (c == 0) own[r] = in_register(hn::Load(d, rows[r] + k));
        if (r == 0) other = in_register(hn::Load(d, above[c] + k));
        sum = hn::NegMulAdd(own[r], other, sum);
      });
    }
#pragma GCC unroll 4
    for (std::size_t k = 0; k < kColumns; ++k) {
      for_each_of_tile(tile, [&](Vec8& sum, std::size_t c, std::size_t r) HWY_ATTR {
        if (c == k) sum = hn::Mul(sum, hn::Load(d, above[c] + (j + k) * kGroup));
        if (c > k) sum = hn::NegMulAdd(tile[k][r], hn::Load(d, above[c] + (j + k) * kGroup), sum);
      });
    }
    for_each_of_tile(
        tile, [&](Vec8& sum, std::size_t c, std::size_t r) HWY_ATTR { hn::Store(sum, d, rows[r] + (j + c) * kGroup); });
  }

  /// Solves L^T x = z in place in row `side`, eight unknowns at a time, starting from the last.
  HWY_NOINLINE void substitute_back(std::size_t side) {
    const Tag8 d;
    for (std::size_t end = size_; end != 0; end -= kGroup) {
      const std::size_t j = end - kGroup;
      Vec8 x[kGroup];
#pragma GCC unroll 8
      for (std::size_t c = 0; c < kGroup; ++c) x[c] = hn::Load(d, at(side, j + c));
      for (std::size_t i = size_; i-- > end;) {
        const Vec8 known = hn::Load(d, at(side, i));
        const float* row = at(i, j);
#pragma GCC unroll 8
        for (std::size_t c = 0; c < kGroup; ++c) x[c] = hn::NegMulAdd(known, hn::Load(d, row + c * kGroup), x[c]);
      }
#pragma GCC unroll 8
      for (std::size_t back = 1; back <= kGroup; ++back) {
        const std::size_t i = kGroup - back;
        const float* row = at(j + i, j);
        x[i] = hn::Mul(x[i], hn::Load(d, row + i * kGroup));
        hn::Store(x[i], d, at(side, j + i));
#pragma GCC unroll 8
        for (std::size_t c = 0; c < i; ++c) x[c] = hn::NegMulAdd(x[i], hn::Load(d, row + c * kGroup), x[c]);
      }
    }
  }

  float* memory_;
  std::size_t size_;
  std::size_t sides_;
};

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#endif  // per-target include guard
