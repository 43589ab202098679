// Rotates the fixed factor matrix into the eigenbasis of its Gram matrix (see rotated_factors.hpp).
#include "core/rotated_factors.hpp"

#include <cmath>
#include <tuple>
#include <vector>

#include "compute/eigenbasis.hpp"

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE \
  "core/rotated_factors.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "core/bf16-inl.h"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

void rotate_fixed_rows(const RowStep& step, std::size_t begin, std::size_t end, const float* q, bool is_rounded,
                       float* turned) {
  const std::size_t width = step.width;
  std::vector<float, UninitializedAllocator<float>> unrounded(is_rounded ? (end - begin) * width : 0);
  float* const products = is_rounded ? unrounded.data() : turned + begin * width;
  multiply_rows(end - begin, step.fixed + begin * width, width, step.rank, q, width, width, products, width);
  for (std::size_t row = begin; is_rounded && row < end; ++row) {
    round_row(products + (row - begin) * width, width, turned + row * rounded_stride(width));
  }
}

}  // namespace concerto::cpu::HWY_NAMESPACE
HWY_AFTER_NAMESPACE();

#if HWY_ONCE

namespace concerto::cpu {

HWY_EXPORT(rotate_fixed_rows);

RotatedFactors::RotatedFactors(ThreadPool& pool, const RowStep& step, bool is_rounded, FloatBufferPool& memory)
    : source_(step.fixed),
      objective_(step.objective),
      width_(step.width),
      is_rounded_(is_rounded),
      rows_(memory.acquire(step.fixed_rows * (is_rounded ? rounded_stride(width_) : width_))),
      eigenvalues_(width_),
      rotation_(width_ * width_),
      inverse_rotation_(width_ * width_),
      scales_(width_ * width_) {
  const auto [values, vectors] = compute_eigenbasis(step.gram, step.rank, width_);
  for (std::size_t i = 0; i < width_; ++i) {
    eigenvalues_[i] = static_cast<float>(values[i]);
    for (std::size_t j = 0; j < width_; ++j) {
      inverse_rotation_[i * width_ + j] = rotation_[j * width_ + i] = vectors[i * width_ + j];
    }
  }
  for (std::size_t counted = 1; counted < width_; ++counted) {
    const double penalty = objective_.penalty(static_cast<double>(counted), step.penalized_rows);
    for (std::size_t j = 0; j < step.rank; ++j)
      scales_[counted * width_ + j] =
          static_cast<float>(1.0 / std::sqrt(objective_.base_weight() * values[j] + penalty));
  }
  pool.parallel_for(step.fixed_rows, 128, [&](std::size_t begin, std::size_t end, unsigned) {
    HWY_DYNAMIC_DISPATCH(rotate_fixed_rows)(step, begin, end, rotation_.data(), is_rounded, rows_->data());
  });
}

bool RotatedFactors::matches(const RowStep& step, bool is_rounded) const noexcept {
  const auto weights = [](const Objective& of) {
    return std::tuple(of.kind, of.base_weight(), of.regularization, of.regularization_exponent);
  };
  return source_ == step.fixed && is_rounded_ == is_rounded && weights(objective_) == weights(step.objective);
}

}  // namespace concerto::cpu

#endif  // HWY_ONCE
