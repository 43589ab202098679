// Warm-started conjugate gradient for a group of rows (see cg_group.hpp).
#include "als/cg_group.hpp"

#include <algorithm>
#include <array>

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "als/cg_group.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "als/rows-inl.h"
#include "core/preconditioner.hpp"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

/// Computes the columns [j, j + kVectors * kLanes) of p_u M for a tile of rows p_u. The rows of `p` and `out` have a
/// stride of `apart` floats. With `is_upper_half`, only the upper half of the symmetric M is used. The result is then a
/// different vector, but it has the same dot product with p_u.
template <std::size_t kVectors>
HWY_INLINE void multiply_by_strip(const float* p, std::size_t apart, const float* matrix, std::size_t width,
                                  std::size_t j, bool is_upper_half, float* out) {
  const Tag d;
  Vec sums[kTileRows][kVectors];
  for_each_of_tile(sums, [&](Vec& sum, std::size_t, std::size_t) HWY_ATTR { sum = hn::Zero(d); });
  add_products(is_upper_half ? j : width, p, apart, matrix + j, width, sums);
  if (is_upper_half) {
    for_each_of_tile(sums, [&](Vec& sum, std::size_t, std::size_t) HWY_ATTR { sum = hn::Add(sum, sum); });
    add_products(kVectors * kLanes, p + j, apart, matrix + j * width + j, width, sums);
  }
  for_each_of_tile(sums, [&](Vec& sum, std::size_t u, std::size_t v)
                             HWY_ATTR { hn::Store(sum, d, out + u * apart + j + v * kLanes); });
}

/// Implements `CgGroup`. `kWidth` is the row width if it is known at compile time, and 0 otherwise.
template <std::size_t kWidth>
class CgGroupImpl final : public CgGroup {
 public:
  CgGroupImpl(const RowStep& step, const RotatedFactors* turned)
      : step_(step), turned_(turned), memory_(bytes(step.width) / sizeof(float)) {}

  [[nodiscard]] std::size_t tile_rows() const override {
    return step_.gram == nullptr ? 2 : width() <= 128 ? kTileRows : kMostRows;
  }
  [[nodiscard]] std::span<EntryPiece> pass_ranges() override { return std::span(pieces_).first(size_); }
  [[nodiscard]] ProductForm pass_form() const override { return form_; }

  void begin(std::span<const RowIndex> rows) override {
    for (const RowIndex row : rows) add(row);
    if (size_ == 0) return;
    if (turned_ != nullptr) multiply(p(0), turned_->rotation(), false, x(0));
    form_ = ProductForm::kResidual;
    steps_left_ = step_.cg_steps;
    prepare_pass(x(0), -1.0F, r(0));
  }

  void advance() override {
    form_ == ProductForm::kResidual ? finish_residuals() : take_step();
    if (steps_left_ == 0 || std::ranges::none_of(std::span(rows_).first(size_), &Row::is_active)) return store();
    // The last step needs no new residual, so it saves half of the work.
    form_ = --steps_left_ == 0 ? ProductForm::kCurvature : ProductForm::kProduct;
    prepare_pass(p(0), 1.0F, product(0));
  }

 private:
  struct Row {
    RowIndex row = 0;
    float penalty = 0.0F;
    BiasSums bias;
    double squared_residual = 0.0;
    double convergence_threshold = 0.0;  ///< The row has converged if its squared residual is at most this.
    double first_loss = 0.0;
    double decrease = 0.0;  ///< The total decrease of the loss so far.
    bool is_active = true;
  };

  [[nodiscard]] std::size_t width() const { return kWidth != 0 ? kWidth : step_.width; }
  /// Returns the stride between vectors in floats. The extra cache line maps the same column of different vectors to
  /// different cache sets.
  [[nodiscard]] std::size_t vector_stride() const { return width() + 16; }
  float* x(std::size_t u) { return memory_.data() + u * vector_stride(); }
  float* r(std::size_t u) { return x(kMostRows + u); }
  float* p(std::size_t u) { return x(2 * kMostRows + u); }
  float* product(std::size_t u) { return x(3 * kMostRows + u); }
  /// Returns the sum of the fixed rows that row `u` interacts with, which is needed to eliminate its bias.
  float* fixed_row_sum(std::size_t u) { return x(4 * kMostRows + u); }
  /// Returns M p for the preconditioner M = I + weight Y^T Y, from which Y^T Y p follows without a dense product. It
  /// shares the storage of `fixed_row_sum`, because preconditioned rows have no biases.
  float* m_times_p(std::size_t u) { return fixed_row_sum(u); }
  [[nodiscard]] bool tracks_weighted_p() const { return step_.preconditioner != nullptr && turned_ == nullptr; }
  [[nodiscard]] bool has_biases() const { return step_.target_biases != nullptr; }

  /// Returns the optimal bias of row `u` for its current x.
  float bias(std::size_t u) {
    return static_cast<float>((rows_[u].bias.residuals - dot(fixed_row_sum(u), x(u), width())) / rows_[u].bias.weight);
  }

  HWY_INLINE void add(RowIndex row) {
    const double counted = step_.counted(row);
    if (counted == 0.0) return clear_row(step_, row);
    const std::size_t u = size_++;
    copy_row(step_.target + row * width(), width(), turned_ != nullptr ? p(u) : x(u));
    rows_[u] = {
        .row = row, .penalty = static_cast<float>(step_.objective.penalty(counted, step_.penalized_rows)), .bias{}};
    if (!has_biases()) return;
    fill(fixed_row_sum(u), width(), 0.0F);
    const double bias_penalty = step_.objective.bias_penalty(counted);
    rows_[u].bias.weight = counted + bias_penalty;
    if (step_.prior != nullptr) rows_[u].bias.residuals = bias_penalty * step_.prior->bias(row);
  }

  /// Computes out_u = in_u * `matrix` for all rows, in whole tiles. See `multiply_by_strip` for `is_upper_half`.
  HWY_NOINLINE void multiply(const float* in, const float* matrix, bool is_upper_half, float* out) {
    const auto strip = [&]<std::size_t kVectors>(std::size_t j) HWY_ATTR {
      for (std::size_t u = 0; u < size_; u += kTileRows) {
        multiply_by_strip<kVectors>(in + u * vector_stride(), vector_stride(), matrix, width(), j, is_upper_half,
                                    out + u * vector_stride());
      }
      return kVectors * kLanes;
    };
    for (std::size_t j = 0; j < width();) {
      const std::size_t left = (width() - j) / kLanes;
      if (kTileVectors == 3 && !is_upper_half && (left == 3 || left > 4)) {
        j += strip.template operator()<kTileVectors>(j);
      } else {
        j += left >= 2 ? strip.template operator()<2>(j) : strip.template operator()<1>(j);
      }
    }
  }

  /// Computes out = (scale * diagonal + shift) * in, element by element.
  HWY_INLINE void multiply_diagonal(const float* HWY_RESTRICT in, const float* diagonal, float scale, float shift,
                                    float* HWY_RESTRICT out) const {
    const Tag d;
    for (std::size_t j = 0; j < width(); j += kLanes) {
      const Vec factor = hn::MulAdd(hn::Set(d, scale), hn::Load(d, diagonal + j), hn::Set(d, shift));
      hn::Store(hn::Mul(factor, hn::Load(d, in + j)), d, out + j);
    }
  }

  /// Returns M^-1 r for all rows. May overwrite the `product` vectors.
  HWY_INLINE const float* precondition() {
    if (step_.preconditioner == nullptr) return r(0);
    const float* const inverse = step_.preconditioner->inverse.data();
    if (turned_ == nullptr) multiply(r(0), inverse, false, product(0));
    for (std::size_t u = 0; u < size_ && turned_ != nullptr; ++u)
      multiply_diagonal(r(u), inverse, 1.0F, 0.0F, product(u));
    return product(0);
  }

  /// Computes out_u = sign * (base Y^T Y + penalty I) in_u for each row u, and sets up `pass_ranges()` for the pass
  /// that adds the interactions' terms. A curvature pass needs only the dot product of out_u with in_u, so out_u may
  /// then be any vector that gives the same one.
  HWY_NOINLINE void prepare_pass(const float* in, float sign, float* out) {
    const Tag d;
    const bool is_known = tracks_weighted_p() && form_ != ProductForm::kResidual;
    const bool is_dense = step_.gram != nullptr && turned_ == nullptr && !is_known;
    if (is_dense) multiply(in, step_.gram, form_ == ProductForm::kCurvature, out);
    const float base = sign * static_cast<float>(step_.objective.base_weight());
    for (std::size_t u = 0; u < size_; ++u, in += vector_stride(), out += vector_stride()) {
      const Row& row = rows_[u];
      const float penalty = sign * row.penalty;
      if (is_dense) {
        scale_add(penalty, in, base, out, width());
      } else if (is_known) {
        const float scale = base / step_.preconditioner->weight;
        copy_row(m_times_p(u), width(), out);
        scale_add(penalty - scale, in, scale, out, width());
      } else if (turned_ != nullptr) {
        multiply_diagonal(in, turned_->eigenvalues(), base, penalty, out);
      } else {
        for (std::size_t j = 0; j < width(); j += kLanes)
          hn::Store(hn::Mul(hn::Set(d, penalty), hn::Load(d, in + j)), d, out + j);
      }
      const EntryIndex end = step_.ratings.offsets[row.row + 1];
      pieces_[u] = {row.is_active ? step_.ratings.offsets[row.row] : end, end, in, out, fixed_row_sum(u)};
    }
  }

  /// Completes the initial residual r = b - A x after the first pass, and sets the direction p = M^-1 r.
  HWY_INLINE void finish_residuals() {
    const double tolerance = std::max(kCgNegligible, step_.cg_tolerance * step_.cg_tolerance);
    for (std::size_t u = 0; u < size_; ++u) {
      Row& row = rows_[u];
      if (!step_.losses.empty()) row.first_loss = pieces_[u].number - dot(x(u), r(u), width());
      if (step_.prior != nullptr) scale_add(row.penalty, step_.prior->row(row.row).data(), 1.0F, r(u), width());
      if (has_biases()) {
        row.bias.residuals += pieces_[u].number;
        scale_add(-bias(u), fixed_row_sum(u), 1.0F, r(u), width());
      }
    }
    const float* z = precondition();
    for (std::size_t u = 0; u < size_; ++u, z += vector_stride()) {
      Row& row = rows_[u];
      copy_row(z, width(), p(u));
      if (tracks_weighted_p()) copy_row(r(u), width(), m_times_p(u));
      row.squared_residual = dot(r(u), z, width());
      row.convergence_threshold = tolerance * row.squared_residual;
      row.is_active = row.squared_residual > row.convergence_threshold;
    }
  }

  /// Takes one conjugate gradient step. Each loop has one dependency chain per row, so the CPU can overlap the rows.
  HWY_INLINE void take_step() {
    float factors[kMostRows] = {};
    for (std::size_t u = 0; u < size_; ++u) {
      Row& row = rows_[u];
      if (!row.is_active) continue;
      if (has_biases()) {
        scale_add(static_cast<float>(-dot(fixed_row_sum(u), p(u), width()) / row.bias.weight), fixed_row_sum(u), 1.0F,
                  product(u), width());
      }
      const double curvature = pieces_[u].number + dot(p(u), product(u), width());
      row.is_active = curvature > 0.0;
      factors[u] = row.is_active ? static_cast<float>(row.squared_residual / curvature) : 0.0F;
      row.decrease += factors[u] * row.squared_residual;
    }
    for (std::size_t u = 0; u < size_; ++u) {
      if (!rows_[u].is_active) continue;
      scale_add(factors[u], p(u), 1.0F, x(u), width());
      if (form_ != ProductForm::kCurvature) scale_add(-factors[u], product(u), 1.0F, r(u), width());
    }
    if (form_ == ProductForm::kCurvature) return;
    const float* const z = precondition();
    for (std::size_t u = 0; u < size_; ++u) {
      Row& row = rows_[u];
      if (!row.is_active) continue;
      const double squared = dot(r(u), z + u * vector_stride(), width());
      factors[u] = static_cast<float>(squared / row.squared_residual);
      row.squared_residual = squared;
      row.is_active = squared > row.convergence_threshold;
    }
    for (std::size_t u = 0; u < size_; ++u) {
      if (!rows_[u].is_active) continue;
      scale_add(1.0F, z + u * vector_stride(), factors[u], p(u), width());
      if (tracks_weighted_p()) scale_add(1.0F, r(u), factors[u], m_times_p(u), width());
    }
  }

  HWY_INLINE void store() {
    if (turned_ != nullptr) multiply(x(0), turned_->inverse_rotation(), false, r(0));
    for (std::size_t u = 0; u < size_; ++u) {
      store_row(step_, rows_[u].row, turned_ != nullptr ? r(u) : x(u), has_biases() ? bias(u) : 0.0F);
      step_.note_loss(rows_[u].row, rows_[u].first_loss, rows_[u].decrease);
    }
    size_ = 0;
  }

  const RowStep& step_;
  const RotatedFactors* turned_;
  AlignedVector<float> memory_;
  std::array<Row, kMostRows> rows_;
  std::array<EntryPiece, kMostRows> pieces_;
  std::size_t size_ = 0;
  ProductForm form_ = ProductForm::kResidual;
  std::uint32_t steps_left_ = 0;
};

std::unique_ptr<CgGroup> make_cg_group(const RowStep& step, const RotatedFactors* turned) {
  if constexpr (kLanes >= 8) {
    if (step.width == 64) return std::make_unique<CgGroupImpl<64>>(step, turned);
  }
  return std::make_unique<CgGroupImpl<0>>(step, turned);
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

namespace concerto::cpu {

HWY_EXPORT(make_cg_group);

std::unique_ptr<CgGroup> CgGroup::make(const RowStep& step, const RotatedFactors* turned) {
  return HWY_DYNAMIC_DISPATCH(make_cg_group)(step, turned);
}

}  // namespace concerto::cpu

#endif  // HWY_ONCE
