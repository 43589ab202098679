// The fixed side of an implicit half-sweep in the eigenbasis of Y^T Y = Q D Q^T. What all rows' systems share, base Y^T
// Y + penalty I, is diagonal there. Private to kernels/cpu.
#pragma once

#include <cstddef>
#include <memory>

#include "concerto/base/aligned.hpp"
#include "concerto/base/thread_pool.hpp"

#include "core/row_system.hpp"
#include "core/spare_memory.hpp"

namespace concerto::cpu {

/// Does it pay to turn the fixed side for a target of so many rows? By shapes alone, so that all ranks decide alike.
[[nodiscard]] constexpr bool is_worth_turning(std::size_t rows, std::size_t fixed_rows, std::size_t width) noexcept {
  return width >= 32 && rows >= 4 * width && fixed_rows <= 2 * rows;
}

class TurnedTable {
 public:
  /// About 9 rank^3 flops by one thread, and 2 rank^2 for each row of Y by all.
  TurnedTable(ThreadPool& pool, const RowStep& step, bool is_rounded, SpareMemory& memory);
  /// The most that one takes while it is made.
  [[nodiscard]] static constexpr std::size_t bytes(std::size_t fixed_rows, std::size_t width) noexcept {
    return (fixed_rows + 9 * width) * width * sizeof(float);
  }

  /// Is it of this step's table, and of its weights?
  [[nodiscard]] bool serves(const RowStep& step, bool is_rounded) const noexcept;

  /// Y Q, laid out as RowStep::rounded if is_rounded(), and otherwise as Y.
  [[nodiscard]] const float* rows() const noexcept { return rows_->data(); }
  [[nodiscard]] bool is_rounded() const noexcept { return is_rounded_; }
  /// Q, width x width.
  [[nodiscard]] const float* forth() const noexcept { return forth_.data(); }
  /// The diagonal of D, which is zero beyond the rank.
  [[nodiscard]] const float* eigenvalues() const noexcept { return eigenvalues_.data(); }
  /// Q^T, width x width: a turned row times it is in the model's basis again.
  [[nodiscard]] const float* back() const noexcept { return back_.data(); }
  /// The diagonal of (base D + penalty)^-1/2 for rows with `counted` < width entries. It is zero beyond the rank, and
  /// not finite where the matrix is not positive definite.
  [[nodiscard]] const float* scales(std::size_t counted) const noexcept { return &scales_[counted * width_]; }

 private:
  const float* source_;
  Objective objective_;
  std::size_t width_;
  bool is_rounded_;
  std::shared_ptr<SpareMemory::Floats> rows_;
  AlignedVector<float> eigenvalues_;
  AlignedVector<float> forth_;
  AlignedVector<float> back_;
  AlignedVector<float> scales_;
};

}  // namespace concerto::cpu
