// Non-negative least squares for one row's system: minimizes x.A x / 2 - b.x subject to x >= 0.
//
// Block principal pivoting (Judice and Pires 1994; Kim and Park 2011) guesses which factors are positive, solves the
// system of those factors by Cholesky factorization, and exchanges the factors that violate the optimality conditions.
// A few sweeps of coordinate descent from the row's previous value give the first guess. Coordinate descent also
// finishes the rows whose systems are singular, or whose exchanges do not end because of rounding.

#if defined(CONCERTO_KERNELS_CPU_NONNEGATIVE_INL_H_) == defined(HWY_TARGET_TOGGLE)
#ifdef CONCERTO_KERNELS_CPU_NONNEGATIVE_INL_H_
#undef CONCERTO_KERNELS_CPU_NONNEGATIVE_INL_H_
#else
#define CONCERTO_KERNELS_CPU_NONNEGATIVE_INL_H_
#endif

#include <algorithm>
#include <cmath>
#include <vector>

#include "als/cholesky-inl.h"
#include "core/row_system.hpp"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

/// Solves one system at a time. Each thread has its own instance, which allocates memory on first use.
class NonnegativeSolver {
 public:
  explicit NonnegativeSolver(const RowStep& step) : rank_(step.rank), width_(step.width), stride_(system_step(width_)) {}

  /// Replaces `right` by the solution. The upper triangle of `system` is the input, and is mirrored into the lower
  /// triangle. `previous` is the starting point. Both vectors must be padded with zeros.
  HWY_NOINLINE void solve(float* system, float* right, const float* previous) {
    if (x_.empty()) allocate();
    for (std::size_t i = 0; i < rank_; ++i) {
      for (std::size_t j = 0; j < i; ++j) system[i * stride_ + j] = system[j * stride_ + i];
    }
    system_ = system;
    right_ = right;
    const float largest = *std::max_element(right, right + rank_);
    if (largest <= 0.0F) {
      std::fill_n(right, rank_, 0.0F);
      return;
    }
    tolerance_ = kTolerance * largest;
    for (std::size_t c = 0; c < rank_; ++c) x_[c] = previous[c] > 0.0F ? previous[c] : 0.0F;
    run_coordinate_descent(kFirstSweeps);
    start_ = x_;
    if (!pivot()) {
      x_ = start_;
      for (int round = 0; round < kMostRounds && !run_coordinate_descent(kSweepsPerRound); ++round) {
      }
    }
    std::copy_n(x_.data(), rank_, right);
  }

 private:
  /// A residual below this fraction of the right side's largest element is treated as rounding error.
  static constexpr float kTolerance = 1e-6F;
  static constexpr int kFirstSweeps = 3;
  static constexpr int kSweepsPerRound = 20;
  static constexpr int kMostRounds = 100;
  static constexpr int kMostExchanges = 100;
  /// Pivoting normally exchanges all factors that violate the optimality conditions at once. After this many exchanges
  /// that fail to reduce their number, it exchanges one at a time.
  static constexpr int kMaxFailedExchanges = 3;

  void allocate() {
    for (AlignedVector<float>* vector : {&x_, &residual_, &reduced_right_}) vector->assign(width_, 0.0F);
    reduced_.assign(width_ * (width_ + 16), 0.0F);
    inverses_.resize(width_ * 16);
    is_free_.resize(rank_);
  }

  void compute_residual() {
    std::copy_n(right_, width_, residual_.data());
    for (std::size_t c = 0; c < rank_; ++c) {
      if (x_[c] != 0.0F) scale_add(-x_[c], system_ + c * stride_, 1.0F, residual_.data(), width_);
    }
  }

  /// Runs up to `sweeps` sweeps of coordinate descent. Returns true if x stayed optimal, within the tolerance, for a
  /// whole sweep.
  bool run_coordinate_descent(int sweeps) {
    compute_residual();
    for (int sweep = 0; sweep < sweeps; ++sweep) {
      float violation = 0.0F;
      for (std::size_t c = 0; c < rank_; ++c) {
        const float curvature = system_[c * stride_ + c];
        const float step = curvature > 0.0F ? std::max(residual_[c] / curvature, -x_[c]) : -x_[c];
        if (step == 0.0F) continue;
        violation = std::max(violation, std::fabs(step * curvature));
        x_[c] += step;
        scale_add(-step, system_ + c * stride_, 1.0F, residual_.data(), width_);
      }
      if (violation <= tolerance_) return true;
    }
    return false;
  }

  /// Solves for the free factors, with the others at zero. Returns false if their system is singular.
  HWY_NOINLINE bool solve_free_factors() {
    free_.clear();
    for (std::uint32_t c = 0; c < rank_; ++c) {
      if (is_free_[c] != 0) free_.push_back(c);
    }
    std::ranges::fill(x_, 0.0F);
    if (free_.empty()) return true;
    constexpr std::size_t kSizeStep = std::max(kBlock, kLanes);
    const std::size_t size = (free_.size() + kSizeStep - 1) / kSizeStep * kSizeStep;
    const std::size_t apart = system_step(size);
    std::fill_n(reduced_.data(), size * apart, 0.0F);
    std::fill_n(reduced_right_.data(), size, 0.0F);
    for (std::size_t i = 0; i < free_.size(); ++i) {
      const float* const from = system_ + free_[i] * stride_;
      for (std::size_t j = i; j < free_.size(); ++j) reduced_[i * apart + j] = from[free_[j]];
      reduced_right_[i] = right_[free_[i]];
    }
    for (std::size_t i = free_.size(); i < size; ++i) reduced_[i * apart + i] = 1.0F;
    if (!factor(reduced_.data(), size, apart, inverses_.data())) return false;
    solve_factored(reduced_.data(), size, apart, inverses_.data(), reduced_right_.data());
    for (std::size_t i = 0; i < free_.size(); ++i) x_[free_[i]] = reduced_right_[i];
    return std::ranges::all_of(x_, [](float value) { return std::isfinite(value); });
  }

  /// Runs block principal pivoting. Returns true if it finds the solution.
  bool pivot() {
    for (std::size_t c = 0; c < rank_; ++c) is_free_[c] = x_[c] > 0.0F ? 1 : 0;
    std::size_t fewest = rank_ + 1;
    int patience = kMaxFailedExchanges;
    for (int exchange = 0; exchange < kMostExchanges && solve_free_factors(); ++exchange) {
      compute_residual();
      violating_.clear();
      for (std::uint32_t c = 0; c < rank_; ++c) {
        if (is_free_[c] != 0 ? x_[c] < 0.0F : residual_[c] > tolerance_) violating_.push_back(c);
      }
      if (violating_.empty()) return true;
      if (violating_.size() < fewest) {
        fewest = violating_.size();
        patience = kMaxFailedExchanges;
      } else if (patience-- <= 0) {
        violating_ = {violating_.back()};
      }
      for (const std::uint32_t c : violating_) is_free_[c] ^= 1U;
    }
    return false;
  }

  std::size_t rank_;
  std::size_t width_;
  std::size_t stride_;
  const float* system_ = nullptr;
  const float* right_ = nullptr;
  float tolerance_ = 0.0F;
  AlignedVector<float> x_;
  AlignedVector<float> start_;  ///< The value of x before pivoting.
  AlignedVector<float> residual_;  ///< The residual b - A x.
  AlignedVector<float> reduced_;  ///< The matrix restricted to the free factors.
  AlignedVector<float> reduced_right_;
  AlignedVector<float> inverses_;
  std::vector<std::uint8_t> is_free_;
  std::vector<std::uint32_t> free_;
  std::vector<std::uint32_t> violating_;
};

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#endif  // per-target include guard
