// Solves a row that has fewer interactions than factors through a system with one unknown per interaction (Woodbury's
// identity). Let Y be the row's n fixed rows, W their weights and h their right sides. Let B = base G + penalty I,
// where G is the Gram matrix of all fixed rows. Then
//
//   x = B^-1 Y^T z,   (W^-1 + Y B^-1 Y^T) z = W^-1 (h - bias).
//
// This takes n^2 width + n^3 / 3 flops instead of n width^2 + width^3 / 3. B is a scalar for explicit objectives, and
// is diagonal in the basis of a `RotatedFactors` otherwise. Compiled once for each instruction set.

#if defined(CONCERTO_KERNELS_CPU_SHORT_ROWS_INL_H_) == defined(HWY_TARGET_TOGGLE)
#ifdef CONCERTO_KERNELS_CPU_SHORT_ROWS_INL_H_
#undef CONCERTO_KERNELS_CPU_SHORT_ROWS_INL_H_
#else
#define CONCERTO_KERNELS_CPU_SHORT_ROWS_INL_H_
#endif

#include <algorithm>
#include <cmath>
#include <numeric>
#include <span>

#include "als/entry_block-inl.h"
#include "als/rows-inl.h"
#include "core/rotated_factors.hpp"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

class WoodburySolver {
 public:
  /// The size of a system is rounded up to a multiple of this.
  static constexpr std::size_t kSizeStep = std::max(kGroup, kLanes);

  /// `turned` is null for explicit objectives. If it is null for an implicit objective, no row is treated as short.
  WoodburySolver(const RowStep& step, const RotatedFactors* turned)
      : step_(step),
        turned_(turned),
        table_(turned != nullptr ? turned->rows() : step.fixed),
        weights_(step.width),
        zero_row_(step.width),
        vectors_(2 * kGroup * step.width) {}

  /// Returns the number of right sides per system: h and, with biases, a vector of ones.
  [[nodiscard]] std::size_t right_side_count() const { return step_.target_biases != nullptr ? 2 : 1; }

  /// Returns the size of a row's system, or 0 if the row cannot be solved as a short row.
  [[nodiscard]] std::size_t system_size(RowIndex row) const {
    const std::size_t count = step_.ratings.count(row);
    const std::size_t size = (count + kSizeStep - 1) / kSizeStep * kSizeStep;
    if (size >= step_.width || count >= step_.rank) return 0;
    if (step_.gram == nullptr) return step_.objective.regularization > 0.0 ? size : 0;
    if (turned_ == nullptr) return 0;
    const auto is_negative = [&](float value) { return step_.objective.entry_weights(value, 0.0F).gram < 0.0F; };
    const bool has_negative = step_.ratings.values.empty()
                                  ? is_negative(1.0F)
                                  : std::ranges::any_of(step_.ratings.row_values(row), is_negative);
    return has_negative ? 0 : size;
  }

  /// Writes the upper triangle of a row's matrix to `system`, followed by its right sides, with a row stride of
  /// `system_step(size)`. `place` is the row's position in the batch that is later passed to `recover_factors`.
  HWY_NOINLINE void build_system(std::size_t place, RowIndex row, std::size_t size, float* system) {
    constexpr float kLeastWeight = 1e-12F;  // Replaces a weight of zero. The solution is the same in single precision.
    constexpr std::size_t kDepth = 128;
    const std::size_t apart = system_step(size);
    const std::size_t count = step_.ratings.count(row);
    gather_transposed(row, size);
    fill(system, (size + right_side_count()) * apart, 0.0F);
    const float scale = turned_ != nullptr ? 1.0F : inverse_penalty(row);
    for (std::size_t j = 0; j < step_.rank; j += kDepth) {
      const float* part = panel_.data() + j * apart;
      add_outer_products(std::min(kDepth, step_.rank - j), part, part, apart, size, scale, system, apart);
    }
    float* right = system + size * apart;
    float* weights = weights_.data();
    weigh_entries(step_, step_.ratings.offsets[row], count, weights, right);
    float largest_score = 0.0F;
    float largest_product = 0.0F;
    for (std::size_t k = 0; k < count; ++k) {
      const float inverse = 1.0F / std::max(weights[k], kLeastWeight);
      largest_score = std::max(largest_score, std::fabs(right[k]) * std::min(inverse, 1.0F));
      largest_product = std::max(largest_product, system[k * apart + k]);
      right[k] *= inverse;
      system[k * apart + k] += inverse;
    }
    largest_z_[place] = kMostCancellation * largest_score / largest_product;
    for (std::size_t k = count; k < size; ++k) system[k * apart + k] = 1.0F;
    if (right_side_count() == 2) fill(right + apart, count, 1.0F);
  }

  /// Computes the factors and `biases` of up to `kGroup` rows from their solved systems, which are `apart` floats
  /// apart. Returns the factors as consecutive rows. A row gets NaN if this method is too inaccurate for it in single
  /// precision.
  HWY_NOINLINE const float* recover_factors(std::span<const RowIndex> rows, std::size_t size, float* systems, std::size_t apart,
                                   float* biases) {
    const std::size_t width = step_.width;
    float* sums = vectors_.data();
    fill(sums, kGroup * width, 0.0F);
    for (std::size_t u = 0; u < rows.size(); ++u) {
      const std::span<const RowIndex> columns = step_.ratings.row_columns(rows[u]);
      const std::span<float> z(systems + u * apart + size * system_step(size), columns.size());
      if (std::ranges::any_of(z, [&](float value) { return std::fabs(value) > largest_z_[u]; })) z[0] = NAN;
      biases[u] = right_side_count() == 2 ? eliminate_bias(z, z.data() + system_step(size)) : 0.0F;
      if (turned_ == nullptr) {
        const float scale = inverse_penalty(rows[u]);
        for (float& value : z) value *= scale;
      }
      add_weighted_rows<0>(EntryBlock<0>{table_, width, columns.data(), columns.size()}, z.data(), sums + u * width);
    }
    if (turned_ == nullptr) return sums;
    for (std::size_t u = 0; u < rows.size(); ++u) {
      const float* scales = turned_->scales(penalty_count(rows[u]));
      for (std::size_t j = 0; j < width; ++j) sums[u * width + j] *= scales[j] * scales[j];
    }
    multiply_rows(rows.size(), sums, width, step_.rank, turned_->inverse_rotation(), width, width, sums + kGroup * width, width);
    return sums + kGroup * width;
  }

 private:
  /// The limit on cancellation: how many times larger than a score (an element of Y B^-1 Y^T z) the terms of its sum
  /// may be. They are far larger if a row's fixed rows are nearly linearly dependent and the penalty is weak, which
  /// amplifies the rounding error.
  static constexpr float kMostCancellation = 512.0F;

  [[nodiscard]] std::size_t penalty_count(RowIndex row) const { return static_cast<std::size_t>(step_.counted(row)); }
  [[nodiscard]] float inverse_penalty(RowIndex row) const {
    return static_cast<float>(1.0 / step_.objective.penalty(step_.counted(row), step_.penalized_rows));
  }

  /// Fills `panel_` with Y^T, or with B^-1/2 Y^T if `turned_` is set. Columns beyond the row's interactions are zero.
  HWY_INLINE void gather_transposed(RowIndex row, std::size_t size) {
    const std::size_t width = step_.width;
    const std::size_t apart = system_step(size);
    const std::span<const RowIndex> columns = step_.ratings.row_columns(row);
    if (panel_.size() < width * apart) panel_.resize(width * apart);
    float* panel = panel_.data();
    for (const RowIndex column : columns) prefetch_row(table_ + column * width, width);
    for (std::size_t k = 0; k < size; k += kGroup) {
      const float* rows[kGroup];
      for (std::size_t r = 0; r < kGroup; ++r) {
        rows[r] = k + r < columns.size() ? table_ + columns[k + r] * width : zero_row_.data();
      }
      for (std::size_t j = 0; j < width; j += kGroup) {
        transpose_eight([&](std::size_t r) { return rows[r] + j; },
                        [&](std::size_t c) { return panel + (j + c) * apart + k; });
      }
    }
    if (turned_ == nullptr) return;
    const Tag d;
    const float* scales = turned_->scales(penalty_count(row));
    for (std::size_t j = 0; j < width; ++j, panel += apart) {
      for (std::size_t k = 0; k < size; k += kLanes)
        hn::Store(hn::Mul(hn::Set(d, scales[j]), hn::Load(d, panel + k)), d, panel + k);
    }
  }

  /// Returns the optimal bias and removes its contribution from `z`. `of_ones` is the solution for a right side of
  /// ones. The final z holds the residuals of the interactions, whose sum equals the bias times its penalty.
  float eliminate_bias(std::span<float> z, const float* of_ones) const {
    const double penalty = step_.objective.bias_penalty(static_cast<double>(z.size()));
    const auto bias = static_cast<float>(std::accumulate(z.begin(), z.end(), 0.0) /
                                         std::accumulate(of_ones, of_ones + z.size(), penalty));
    for (std::size_t k = 0; k < z.size(); ++k) z[k] -= bias * of_ones[k];
    return bias;
  }

  const RowStep& step_;
  const RotatedFactors* turned_;
  const float* table_;
  float largest_z_[kGroup] = {};
  AlignedVector<float> weights_;
  AlignedVector<float> zero_row_;
  AlignedVector<float> vectors_;
  AlignedVector<float> panel_;
};

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#endif  // per-target include guard
