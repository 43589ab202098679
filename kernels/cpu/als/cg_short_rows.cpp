// Implements conjugate gradient for short rows (see cg_short_rows.hpp). Each vector of the algorithm, such as x or r,
// is stored as an array of `width` SIMD vectors, one per column.
#include "als/cg_short_rows.hpp"

#include <algorithm>
#include <vector>

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "als/cg_short_rows.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "als/lanes-inl.h"
#include "als/rows-inl.h"
#include "core/preconditioner.hpp"
#include "core/row_prefetcher.hpp"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

class LaneSolver {
 public:
  LaneSolver(const RowStep& step, const RotatedFactors* turned, AlignedVector<float>& memory)
      : step_(step),
        turned_(turned),
        width_(step.width),
        vector_stride_(lane_floats(step.width)),
        zero_row_(step.width) {
    const std::size_t most = max_lane_entries(width_);
    memory.resize((kVectors + most) * vector_stride_ + 2 * most * kLanes);
    vectors_ = memory.data();
    weights_ = fixed_row_lanes(most);
    rights_ = weights_ + most * kLanes;
    const Objective::EntryWeights uniform = step.objective.entry_weights(1.0F, 0.0F);
    fill(weights_, most * kLanes, uniform.gram);
    fill(rights_, most * kLanes, uniform.right);
    weight_scratch_.resize(2 * most);
  }

  /// Solves at most `kLanes` rows, and meanwhile prefetches the data for the rows in `next`.
  void solve(std::span<const RowIndex> rows, std::span<const RowIndex> next) {
    ahead_.fetch(ahead_.rows.size());
    load_entries(rows);
    plan_prefetches(next);
    load_rows(rows);
    compute_residuals();
    const Tag d;
    if (precondition(p()) != p()) copy_row(r(), width_ * kLanes, p());
    Vec squared = lane_dot(r(), p(), width_);
    const double tolerance = std::max(kCgNegligible, step_.cg_tolerance * step_.cg_tolerance);
    const Vec small_enough = hn::Mul(hn::Set(d, static_cast<float>(tolerance)), squared);
    auto is_active = hn::Gt(squared, small_enough);
    Vec decrease = hn::Zero(d);
    for (std::uint32_t left = step_.cg_steps; left != 0 && !hn::AllFalse(d, is_active); --left) {
      const Vec curvature = multiply_directions(left == 1);
      is_active = hn::And(is_active, hn::Gt(curvature, hn::Zero(d)));
      const Vec length = hn::IfThenElseZero(is_active, hn::Div(squared, curvature));
      add_lanes(length, p(), x(), width_);
      decrease = hn::MulAdd(length, squared, decrease);
      if (left == 1) break;
      add_lanes(hn::Neg(length), product(), r(), width_);
      const float* const z = precondition(product());
      const Vec smaller = lane_dot(r(), z, width_);
      is_active = hn::And(is_active, hn::Gt(smaller, small_enough));
      const Vec keep = hn::IfThenElseZero(is_active, hn::Div(smaller, squared));
      float* const direction = p();
      for (std::size_t j = 0, end = width_ * kLanes; j < end; j += kLanes)
        hn::Store(hn::MulAdd(keep, hn::Load(d, direction + j), hn::Load(d, z + j)), d, direction + j);
      squared = smaller;
    }
    hn::Store(decrease, d, decreases_);
    store(rows);
  }

 private:
  static constexpr std::size_t kVectors = 5;
  static constexpr std::size_t kTileEntries = 6;

  float* x() { return vectors_; }
  float* r() { return vectors_ + vector_stride_; }
  float* p() { return vectors_ + 2 * vector_stride_; }
  float* product() { return vectors_ + 3 * vector_stride_; }
  /// Returns the sum of each row's fixed rows, which is needed to eliminate the bias.
  float* fixed_row_sum() { return vectors_ + 4 * vector_stride_; }
  /// Returns the fixed row of each row's k-th interaction. It is zero in the lanes of shorter rows.
  float* fixed_row_lanes(std::size_t k) { return vectors_ + (kVectors + k) * vector_stride_; }
  [[nodiscard]] bool has_biases() const { return step_.target_biases != nullptr; }

  HWY_INLINE void gather_to_lanes(const float* table, std::span<const RowIndex> rows, float* to) {
    const float* from[kLanes];
    for (std::size_t u = 0; u < kLanes; ++u) from[u] = u < rows.size() ? table + rows[u] * width_ : zero_row_.data();
    rows_to_lanes(from, width_, to);
  }

  HWY_NOINLINE void load_entries(std::span<const RowIndex> rows) {
    std::span<const RowIndex> columns[kLanes];
    entries_ = 0;
    for (std::size_t u = 0; u < kLanes; ++u) {
      const double counted = u < rows.size() ? step_.counted(rows[u]) : 0.0;
      is_empty_[u] = counted == 0.0;
      penalties_[u] = static_cast<float>(step_.objective.penalty(counted, step_.penalized_rows));
      bias_weights_[u] = 1.0F;
      if (is_empty_[u]) continue;
      columns[u] = step_.ratings.row_columns(rows[u]);
      entries_ = std::max(entries_, columns[u].size());
      right_sums_[u] = static_cast<float>(counted) * rights_[u];
      if (!step_.ratings.values.empty() || has_biases()) load_weights(u, rows[u], counted);
    }
    const float* const table = step_.gathered();
    const std::size_t stride = step_.gathered_stride();
    for (std::size_t k = 0; k < entries_; ++k) {
      const float* from[kLanes];
      for (std::size_t u = 0; u < kLanes; ++u)
        from[u] = k < columns[u].size() ? table + columns[u][k] * stride : zero_row_.data();
      step_.rounded != nullptr ? rounded_rows_to_lanes(from, width_, fixed_row_lanes(k))
                               : rows_to_lanes(from, width_, fixed_row_lanes(k));
    }
  }

  /// Loads the current factors into x. The prior, if any, is kept in p until the residual has been computed.
  HWY_NOINLINE void load_rows(std::span<const RowIndex> rows) {
    if (step_.prior != nullptr) gather_to_lanes(step_.prior->data(), rows, p());
    if (turned_ == nullptr) return gather_to_lanes(step_.target, rows, x());
    const float* from[kLanes];
    for (std::size_t u = 0; u < kLanes; ++u) {
      copy_row(u < rows.size() ? step_.target + rows[u] * width_ : zero_row_.data(), width_, product() + u * width_);
      from[u] = r() + u * width_;
    }
    rotate(product(), turned_->rotation(), r());
    rows_to_lanes(from, width_, x());
  }

  /// Multiplies kLanes consecutive rows by a matrix. This is faster before they are transposed.
  HWY_NOINLINE void rotate(const float* rows, const float* matrix, float* out) {
    constexpr std::size_t kRows = std::min(kTileRows, kLanes);
    for (std::size_t j = 0; j < width_;) {
      const std::size_t left = (width_ - j) / kLanes;
      const std::size_t vectors = left == 4 ? 2 : std::min(left, kTileVectors);
      for (std::size_t u = 0; u < kLanes; u += kRows) {
        ahead_.fetch(ahead_.per_tile);
        product_tile_row<kRows>(step_.rank, rows + u * width_, width_, matrix + j, width_, vectors,
                                out + u * width_ + j, width_);
      }
      j += vectors * kLanes;
    }
  }

  /// Computes the weights and right sides of the row in lane `u`. Positions beyond the row's length keep stale values
  /// from an earlier row, which is harmless because they only multiply zeros.
  void load_weights(std::size_t u, RowIndex row, double counted) {
    const std::size_t count = step_.ratings.count(row);
    weigh_entries(step_, step_.ratings.offsets[row], count, weight_scratch_.data(), &weight_scratch_[count]);
    double residuals = 0.0;
    for (std::size_t k = 0; k < count; ++k) {
      weights_[k * kLanes + u] = weight_scratch_[k];
      residuals += rights_[k * kLanes + u] = weight_scratch_[count + k];
    }
    right_sums_[u] = static_cast<float>(residuals);
    if (!has_biases()) return;
    const double bias_penalty = step_.objective.bias_penalty(counted);
    if (step_.prior != nullptr) residuals += bias_penalty * step_.prior->bias(row);
    bias_weights_[u] = static_cast<float>(counted + bias_penalty);
    bias_residuals_[u] = static_cast<float>(residuals);
  }

  void plan_prefetches(std::span<const RowIndex> rows) {
    ahead_rows_.clear();
    for (const RowIndex row : rows) {
      for (std::size_t j = 0; j < width_; j += step_.gathered_stride())
        ahead_rows_.push_back(step_.target + row * width_ + j);
      for (const RowIndex column : step_.ratings.row_columns(row))
        ahead_rows_.push_back(step_.gathered() + column * step_.gathered_stride());
    }
    // The prefetches are spread evenly over the tiles of the dense products and of the passes.
    const std::size_t tiles = (turned_ != nullptr ? 3 * width_ / 16 : 0) +
                              (step_.cg_steps + 1) * ((entries_ + kTileEntries - 1) / kTileEntries);
    ahead_ = {ahead_rows_, step_.gathered_stride(), std::max<std::size_t>(1, ahead_rows_.size() / (tiles + 1) + 1)};
  }

  /// Computes out = sign * (base Y^T Y + penalty I) in.
  HWY_NOINLINE void multiply_dense(const float* HWY_RESTRICT in, float sign, float* HWY_RESTRICT out) {
    const Tag d;
    const std::size_t width = width_;
    const Vec penalty = hn::Mul(hn::Set(d, sign), hn::Load(d, penalties_));
    const Vec base = hn::Set(d, sign * static_cast<float>(step_.objective.base_weight()));
    if (turned_ == nullptr) {
      for (std::size_t j = 0; j < width * kLanes; j += kLanes)
        hn::Store(hn::Mul(penalty, hn::Load(d, in + j)), d, out + j);
      return;
    }
    const float* const eigenvalues = turned_->eigenvalues();
#pragma GCC unroll 4
    for (std::size_t j = 0; j < width; ++j) {
      const Vec factor = hn::MulAdd(base, hn::Set(d, eigenvalues[j]), penalty);
      hn::Store(hn::Mul(factor, hn::Load(d, in + j * kLanes)), d, out + j * kLanes);
    }
  }

  /// Returns M^-1 r. The result is stored in `room` if there is a preconditioner, and is r itself otherwise.
  HWY_INLINE const float* precondition(float* HWY_RESTRICT room) {
    const Tag d;
    const float* const residual = r();
    if (step_.preconditioner == nullptr) return residual;
    const float* const inverse = step_.preconditioner->inverse.data();
#pragma GCC unroll 4
    for (std::size_t j = 0, end = width_; j < end; ++j)
      hn::Store(hn::Mul(hn::Set(d, inverse[j]), hn::Load(d, residual + j * kLanes)), d, room + j * kLanes);
    return room;
  }

  /// Computes `form` for the `kCount` interactions starting at `first`. Returns `total` plus their contribution to the
  /// curvature p . A p. If `form` is `kResidual`, returns `total` plus the sum of score * right side over these
  /// interactions.
  template <std::size_t kCount>
  HWY_NOINLINE Vec pass_over_tile(ProductForm form, std::size_t first, const float* in, float* out, Vec total) {
    const Tag d;
    Vec scores[kCount];
    lane_dots(fixed_row_lanes(first), vector_stride_, in, width_, scores);
    Vec factors[kCount];
#pragma GCC unroll 8
    for (std::size_t k = 0; k < kCount; ++k) {
      const Vec weight = hn::Load(d, weights_ + (first + k) * kLanes);
      if (form == ProductForm::kResidual) {
        const Vec right = hn::Load(d, rights_ + (first + k) * kLanes);
        factors[k] = hn::NegMulAdd(weight, scores[k], right);
        total = hn::MulAdd(right, scores[k], total);
      } else {
        factors[k] = hn::Mul(weight, scores[k]);
        total = hn::MulAdd(factors[k], scores[k], total);
      }
    }
    if (form != ProductForm::kCurvature) add_lane_rows(fixed_row_lanes(first), vector_stride_, factors, width_, out);
    return total;
  }

  template <std::size_t kCount = kTileEntries>
  HWY_INLINE Vec pass_over_entries(ProductForm form, std::size_t first, const float* in, float* out, Vec total) {
    for (; first + kCount <= entries_; first += kCount) {
      ahead_.fetch(ahead_.per_tile);
      total = pass_over_tile<kCount>(form, first, in, out, total);
    }
    if constexpr (kCount > 1) return pass_over_entries<kCount - 1>(form, first, in, out, total);
    return total;
  }

  /// Returns the optimal biases for the current x.
  HWY_INLINE Vec biases() {
    const Tag d;
    return hn::Div(hn::Sub(hn::Load(d, bias_residuals_), lane_dot(fixed_row_sum(), x(), width_)),
                   hn::Load(d, bias_weights_));
  }

  /// Computes the initial residual r = b - A x.
  HWY_NOINLINE void compute_residuals() {
    const Tag d;
    multiply_dense(x(), -1.0F, r());
    const Vec scores = pass_over_entries(ProductForm::kResidual, 0, x(), r(), hn::Zero(d));
    if (!step_.losses.empty())
      hn::Store(hn::Sub(hn::Sub(hn::Load(d, right_sums_), scores), lane_dot(x(), r(), width_)), d, first_losses_);
    if (step_.prior != nullptr) add_lanes(hn::Load(d, penalties_), p(), r(), width_);
    if (!has_biases()) return;
    fill(fixed_row_sum(), width_ * kLanes, 0.0F);
    for (std::size_t k = 0; k < entries_; ++k) add_lanes(hn::Set(d, 1.0F), fixed_row_lanes(k), fixed_row_sum(), width_);
    add_lanes(hn::Neg(biases()), fixed_row_sum(), r(), width_);
  }

  /// Returns p . A p, and unless this is the last step also computes A p.
  HWY_NOINLINE Vec multiply_directions(bool is_last) {
    const Tag d;
    multiply_dense(p(), 1.0F, product());
    const ProductForm form = is_last ? ProductForm::kCurvature : ProductForm::kProduct;
    const Vec squares = pass_over_entries(form, 0, p(), product(), hn::Zero(d));
    if (has_biases()) {
      add_lanes(hn::Neg(hn::Div(lane_dot(fixed_row_sum(), p(), width_), hn::Load(d, bias_weights_))), fixed_row_sum(),
                product(), width_);
    }
    const Vec curvature = lane_dot(p(), product(), width_);
    return is_last ? hn::Add(curvature, squares) : curvature;
  }

  HWY_NOINLINE void store(std::span<const RowIndex> rows) {
    HWY_ALIGN float found[kLanes] = {};
    if (has_biases()) hn::Store(biases(), Tag(), found);
    float* const solved = product();
    lanes_to_rows(x(), width_, turned_ != nullptr ? r() : solved);
    if (turned_ != nullptr) rotate(r(), turned_->inverse_rotation(), solved);
    for (std::size_t u = 0; u < rows.size(); ++u) {
      step_.note_loss(rows[u], first_losses_[u], decreases_[u]);
      is_empty_[u] ? clear_row(step_, rows[u]) : store_row(step_, rows[u], solved + u * width_, found[u]);
    }
  }

  HWY_ALIGN float penalties_[kLanes] = {};
  HWY_ALIGN float bias_weights_[kLanes] = {};  ///< Each lane's `BiasSums::weight`.
  HWY_ALIGN float bias_residuals_[kLanes] = {};
  HWY_ALIGN float right_sums_[kLanes] = {};
  HWY_ALIGN float first_losses_[kLanes] = {};
  HWY_ALIGN float decreases_[kLanes] = {};  ///< The decrease of each lane's loss.
  bool is_empty_[kLanes] = {};
  const RowStep& step_;
  const RotatedFactors* turned_;
  std::size_t width_;
  std::size_t vector_stride_;
  std::size_t entries_ = 0;  ///< The number of interactions of the longest current row.
  float* vectors_;
  float* weights_;  ///< The Gram weights, indexed by interaction and then by lane. `rights_` has the same layout.
  float* rights_;
  AlignedVector<float> zero_row_;
  AlignedVector<float> weight_scratch_;
  std::vector<const float*> ahead_rows_;
  RowPrefetcher ahead_;
};

void solve_in_lanes(const RowStep& step, const RotatedFactors* turned, std::span<const RowIndex> rows,
                    AlignedVector<float>& memory) {
  LaneSolver solver(step, turned, memory);
  while (!rows.empty()) {
    const std::span<const RowIndex> batch = rows.first(std::min(kLanes, rows.size()));
    rows = rows.subspan(batch.size());
    solver.solve(batch, rows.first(std::min(kLanes, rows.size())));
  }
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

namespace concerto::cpu {

HWY_EXPORT(solve_in_lanes);

void solve_short_rows_by_cg(const RowStep& step, const RotatedFactors* turned, std::span<const RowIndex> rows,
                            AlignedVector<float>& memory) {
  if (!rows.empty()) HWY_DYNAMIC_DISPATCH(solve_in_lanes)(step, turned, rows, memory);
}

}  // namespace concerto::cpu

#endif  // HWY_ONCE
