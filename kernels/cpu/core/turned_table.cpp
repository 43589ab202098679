// Householder's reduction of Y^T Y to tridiagonal form, in double, and the table in its basis (see turned_table.hpp).
#include "core/turned_table.hpp"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <tuple>
#include <vector>

#undef HWY_TARGET_INCLUDE
#define HWY_TARGET_INCLUDE "core/turned_table.cpp"  // NOLINT: Highway compiles this file once for each instruction set
#include <hwy/foreach_target.h>
#include <hwy/highway.h>

#include "core/bf16-inl.h"

HWY_BEFORE_NAMESPACE();
namespace concerto::cpu::HWY_NAMESPACE {

/// out = v^T M for the first n rows and columns of M.
HWY_INLINE void combine_rows(const double* v, const double* m, std::size_t step, std::size_t n,
                             double* HWY_RESTRICT out) {
  std::fill_n(out, n, 0.0);
  for (std::size_t i = 0; i < n; ++i) {
    for (std::size_t j = 0; j < n; ++j) out[j] += v[i] * m[i * step + j];
  }
}

/// A = Q T Q^T, of rank x rank in rows `step` apart. The diagonal of `a` becomes that of T, below[j] T(j, j - 1), and
/// `q`, which is zero, Q. Row n of `a` keeps the v of the reflection I - v v^T that clears it.
void tridiagonalize(double* a, std::size_t rank, std::size_t step, double* below, double* q) {
  std::vector<double> room(rank);
  double* w = room.data();
  for (std::size_t n = rank - 1; n != 0; --n) {
    double* v = a + n * step;
    const double square = std::inner_product(v, v + n, v, 0.0);
    if (square < 1e-200) continue;  // nothing that float could show, and its reflection is I
    below[n] = -std::copysign(std::sqrt(square), v[n - 1]);
    const double scale = 1.0 / std::sqrt(square - below[n] * v[n - 1]);
    v[n - 1] -= below[n];
    for (std::size_t j = 0; j < n; ++j) v[j] *= scale;
    combine_rows(v, a, step, n, w);
    const double half = 0.5 * std::inner_product(v, v + n, w, 0.0);
    for (std::size_t j = 0; j < n; ++j) w[j] -= half * v[j];
    for (std::size_t i = 0; i < n; ++i) {
      const double vi = v[i];
      const double wi = w[i];
      for (std::size_t j = 0; j < n; ++j) a[i * step + j] -= vi * w[j] + wi * v[j];
    }
  }
  for (std::size_t n = 0; n < rank; ++n) {
    const double* v = a + n * step;
    combine_rows(v, q, step, n, w);
    for (std::size_t i = 0; i < n; ++i) {
      const double vi = v[i];
      for (std::size_t j = 0; j < n; ++j) q[i * step + j] -= vi * w[j];
    }
    q[n * step + n] = 1.0;
  }
}

void turn_rows(const RowStep& step, std::size_t begin, std::size_t end, const float* q, bool is_rounded,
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

HWY_EXPORT(tridiagonalize);
HWY_EXPORT(turn_rows);

TurnedTable::TurnedTable(ThreadPool& pool, const RowStep& step, bool is_rounded, SpareMemory& memory)
    : source_(step.fixed),
      objective_(step.objective),
      width_(step.width),
      is_rounded_(is_rounded),
      rows_(memory.take(step.fixed_rows * (is_rounded ? rounded_stride(width_) : width_))),
      bands_(2 * width_ + 1),
      forth_(width_ * width_),
      back_(width_ * width_),
      factors_(2 * width_ * width_) {
  AlignedVector<double> reduced(step.gram, step.gram + width_ * width_);
  AlignedVector<double> q(reduced.size());
  std::vector<double> off_diagonal(width_);
  HWY_DYNAMIC_DISPATCH(tridiagonalize)(reduced.data(), step.rank, width_, off_diagonal.data(), q.data());
  for (std::size_t i = 0; i < width_; ++i) {
    bands_[i] = static_cast<float>(reduced[i * width_ + i]);
    bands_[width_ + i] = static_cast<float>(off_diagonal[i]);
    for (std::size_t j = 0; j < width_; ++j) {
      forth_[i * width_ + j] = back_[j * width_ + i] = static_cast<float>(q[i * width_ + j]);
    }
  }
  const double base = objective_.base_weight();
  for (std::size_t counted = 1; counted < width_; ++counted) {
    const double penalty = objective_.penalty(static_cast<double>(counted), step.fixed_rows);
    float* factors = &factors_[2 * counted * width_];
    double pivot = 1.0;
    for (std::size_t j = 0; j < step.rank; ++j) {
      const double multiplier = base * off_diagonal[j] / pivot;
      pivot = base * (reduced[j * width_ + j] - multiplier * off_diagonal[j]) + penalty;
      factors[j] = static_cast<float>(multiplier);
      factors[width_ + j] = static_cast<float>(1.0 / std::sqrt(pivot));
    }
  }
  pool.parallel_for(step.fixed_rows, 128, [&](std::size_t begin, std::size_t end, unsigned) {
    HWY_DYNAMIC_DISPATCH(turn_rows)(step, begin, end, forth_.data(), is_rounded, rows_->data());
  });
}

bool TurnedTable::serves(const RowStep& step, bool is_rounded) const noexcept {
  const auto weights = [](const Objective& of) {
    return std::tuple(of.kind, of.base_weight(), of.regularization, of.regularization_exponent);
  };
  return source_ == step.fixed && is_rounded_ == is_rounded && weights(objective_) == weights(step.objective);
}

}  // namespace concerto::cpu

#endif  // HWY_ONCE
