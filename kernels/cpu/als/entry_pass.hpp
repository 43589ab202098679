// The part of a conjugate gradient step that reads the interactions. Private to kernels/cpu.
#pragma once

#include <algorithm>
#include <cstddef>
#include <span>

#include "core/row_system.hpp"

namespace concerto::cpu {

inline constexpr std::size_t kMostBlockEntries = 32;

/// Returns the number of interactions that a pass processes as one block. It is a multiple of eight from 8 to
/// `kMostBlockEntries`. Within that range, it is chosen so that the block's fixed rows take about 8 KB in fp32.
[[nodiscard]] constexpr std::size_t block_entries(std::size_t width) noexcept {
  return std::clamp<std::size_t>(2048 / width / 8 * 8, 8, kMostBlockEntries);
}

/// A range of one row's interactions, with the input and the outputs of a `ProductForm`. The vectors have the width of
/// the step and need not be aligned.
struct EntryPiece {
  EntryIndex begin = 0;
  EntryIndex end = 0;
  const float* vector = nullptr;
  float* sum = nullptr;        ///< Accumulates the weighted sum of the fixed rows.
  float* plain_sum = nullptr;  ///< Accumulates the unweighted sum of the fixed rows, for a residual with biases.
  double number = 0.0;         ///< Accumulates the scalar result of the `ProductForm`, such as the curvature.
};

/// Computes `form` for each range of interactions in `pieces`, prefetching each block of interactions while the
/// previous one is processed. If the step records losses, a residual pass also adds to `EntryPiece::number` the sum
/// that `RowStep::note_loss` describes.
void pass_over_entries(const RowStep& step, ProductForm form, std::span<EntryPiece> pieces);

/// Computes the dot products of `x` with the rows of `table` listed in the first `count` elements of `columns`. Rows
/// listed after them are prefetched. `products` must be aligned and have room for `count` rounded up to a multiple of
/// eight.
void multiply_entries(const float* x, const FactorTable& table, std::span<const RowIndex> columns, std::size_t count,
                      float* products);

}  // namespace concerto::cpu
