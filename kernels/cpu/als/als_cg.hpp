// Solves the rows of an ALS step by conjugate gradient. Private to kernels/cpu.
#pragma once

#include <cstddef>
#include <cstdint>

#include "base/thread_pool.hpp"
#include "core/rotated_factors.hpp"
#include "core/row_system.hpp"

namespace concerto::cpu {

/// Returns true if conjugate gradient should work in the eigenbasis of Y^T Y (see `RotatedFactors`). The rotation costs
/// one dense product per fixed row. It reduces the dense products per solved row from steps + 1/2 (steps + 1 with a
/// preconditioner) to 2. The result depends only on the arguments, not on the data, so workers with the same matrix
/// shapes agree. To save memory, a fixed matrix of more than 256 MiB is rotated only if it is small compared with the
/// target.
[[nodiscard]] constexpr bool should_rotate_for_cg(std::size_t rows, std::size_t fixed_rows, std::size_t width,
                                                  std::uint32_t steps, bool is_preconditioned) noexcept {
  const bool is_affordable = fixed_rows * width <= std::size_t{1} << 26U || rows >= 16 * fixed_rows;
  return is_affordable && width >= 32 && (steps >= 3 || is_preconditioned) && rows >= fixed_rows + 256 * width;
}

/// Updates `rows` of the target with up to `step.cg_steps` steps of conjugate gradient (Takacs, Pilaszy and Tikk 2011).
/// Takes (4 steps + 2) * width flops per interaction. Implicit objectives add about (2 steps + 1) * width^2 flops per
/// row, or 4 * width^2 if `turned` is not null.
void solve_rows_by_cg(ThreadPool& pool, RowStep step, RowRange rows, const RotatedFactors* turned);

}  // namespace concerto::cpu
