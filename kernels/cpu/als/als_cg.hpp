// Rows of an ALS step by conjugate gradient. Private to kernels/cpu.
#pragma once

#include <cstddef>
#include <cstdint>

#include "concerto/base/thread_pool.hpp"

#include "core/row_system.hpp"
#include "core/turned_table.hpp"

namespace concerto::cpu {

/// Whether a turned table pays for conjugate gradient. It takes one dense product for each fixed row, and reduces those
/// of a solved row from steps + 1/2, or steps + 1 with a preconditioner, to 2. Only shapes decide, so workers with the
/// same tables agree. To save memory, a table of more than 256 MiB is turned only if it is small compared with the
/// target.
[[nodiscard]] constexpr bool is_worth_turning_for_cg(std::size_t rows, std::size_t fixed_rows, std::size_t width,
                                                     std::uint32_t steps, bool is_preconditioned) noexcept {
  const bool is_affordable = fixed_rows * width <= std::size_t{1} << 26U || rows >= 16 * fixed_rows;
  return is_affordable && width >= 32 && (steps >= 3 || is_preconditioned) && rows >= 2 * fixed_rows + 256 * width;
}

/// Moves `rows` of the target by up to step.cg_steps steps. (4 steps + 2) width flops an entry, and for implicit
/// objectives (2 steps + 1) width^2 a row, or 4 width^2 with a turned table. Source: Takacs, Pilaszy and Tikk 2011.
void solve_rows_by_cg(ThreadPool& pool, RowStep step, RowRange rows, const TurnedTable* turned);

}  // namespace concerto::cpu
