// The part of a conjugate gradient step that reads entries. Private to kernels/cpu.
#pragma once

#include <algorithm>
#include <cstddef>
#include <span>

#include "core/row_system.hpp"

namespace concerto::cpu {

inline constexpr std::size_t kMostBlockEntries = 32;

/// A pass sums a piece in blocks of so many entries: a multiple of eight, and 8 KB of rows in fp32.
[[nodiscard]] constexpr std::size_t block_entries(std::size_t width) noexcept {
  return std::clamp<std::size_t>(2048 / width / 8 * 8, 8, kMostBlockEntries);
}

/// Consecutive entries of one row, with the operands of a ProductForm. Vectors have the width of the step, and need not
/// be aligned.
struct EntryPiece {
  EntryIndex begin = 0;
  EntryIndex end = 0;
  const float* vector = nullptr;
  float* sum = nullptr;        ///< The weighted sum is added to it.
  float* plain_sum = nullptr;  ///< For a residual with biases, the sum of the fixed rows is added to it.
  double number = 0.0;         ///< The form's single number is added to it.
};

/// Computes `form` for each piece, and prefetches each block while it computes the one before. If the step notes
/// losses, the number of a residual is the sum over entries that RowStep::note_loss describes.
void pass_over_entries(const RowStep& step, ProductForm form, std::span<EntryPiece> pieces);

/// The products of `x` with the rows of `table` that the first `count` of the columns name. Further columns are
/// prefetched. `products` is aligned, and has room for a multiple of eight.
void multiply_entries(const float* x, const FactorTable& table, std::span<const RowIndex> columns, std::size_t count,
                      float* products);

}  // namespace concerto::cpu
