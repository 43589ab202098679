// The fixed factor matrix Y of an implicit sweep, rotated into the eigenbasis of Y^T Y = Q D Q^T. In that basis, the
// term base Y^T Y + penalty I of every row's system is diagonal. Private to kernels/cpu.
#pragma once

#include <cstddef>
#include <memory>

#include "concerto/base/aligned.hpp"

#include "base/thread_pool.hpp"
#include "core/float_buffer_pool.hpp"
#include "core/row_system.hpp"

namespace concerto::cpu {

/// Returns true if rotating the fixed matrix pays off for the exact solver and a target with `rows` rows. The result
/// depends only on the shapes, so workers with the same shapes agree.
[[nodiscard]] constexpr bool should_rotate(std::size_t rows, std::size_t fixed_rows, std::size_t width) noexcept {
  return width >= 32 && rows >= 4 * width && fixed_rows <= 2 * rows;
}

class RotatedFactors {
 public:
  /// Computes the eigenbasis, in about 9 rank^3 flops on one thread. Then rotates Y on all threads, in 2 rank^2 flops
  /// per row.
  RotatedFactors(ThreadPool& pool, const RowStep& step, bool is_rounded, FloatBufferPool& memory);
  /// Returns an estimate of the peak memory in bytes during construction.
  [[nodiscard]] static constexpr std::size_t bytes(std::size_t fixed_rows, std::size_t width) noexcept {
    return (fixed_rows + 9 * width) * width * sizeof(float);
  }

  /// Returns true if this object was built for the same fixed matrix, objective weights and precision.
  [[nodiscard]] bool matches(const RowStep& step, bool is_rounded) const noexcept;

  /// Returns the rotated fixed matrix Y Q. It has the layout of `RowStep::rounded` if `is_rounded()`, and the layout of
  /// Y otherwise.
  [[nodiscard]] const float* rows() const noexcept { return rows_->data(); }
  [[nodiscard]] bool is_rounded() const noexcept { return is_rounded_; }
  /// Returns Q (width x width), which rotates a row into the eigenbasis.
  [[nodiscard]] const float* rotation() const noexcept { return rotation_.data(); }
  /// Returns the eigenvalues of Y^T Y (the diagonal of D), padded with zeros beyond the rank.
  [[nodiscard]] const float* eigenvalues() const noexcept { return eigenvalues_.data(); }
  /// Returns Q^T (width x width), which rotates a row back into the model's basis.
  [[nodiscard]] const float* inverse_rotation() const noexcept { return inverse_rotation_.data(); }
  /// Returns the diagonal of (base D + penalty I)^-1/2, where D holds the eigenvalues, for a row with `counted`
  /// interactions. `counted` must be positive and less than the width. The result is zero beyond the rank, and has
  /// non-finite elements if the matrix is not positive definite.
  [[nodiscard]] const float* scales(std::size_t counted) const noexcept { return &scales_[counted * width_]; }

 private:
  const float* source_;
  Objective objective_;
  std::size_t width_;
  bool is_rounded_;
  std::shared_ptr<FloatBufferPool::Floats> rows_;
  AlignedVector<float> eigenvalues_;
  AlignedVector<float> rotation_;
  AlignedVector<float> inverse_rotation_;
  AlignedVector<float> scales_;
};

}  // namespace concerto::cpu
