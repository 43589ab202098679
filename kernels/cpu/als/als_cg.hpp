// Rows of an ALS step by conjugate gradient. Private to kernels/cpu.
#pragma once

#include <algorithm>
#include <cstddef>

#include "concerto/base/thread_pool.hpp"

#include "core/row_system.hpp"

namespace concerto::cpu {

/// At most so many rows are solved side by side, each with kCgVectors vectors of its width.
[[nodiscard]] constexpr std::size_t most_cg_rows(std::size_t width) noexcept {
  return std::clamp<std::size_t>(32768 / width / 8 * 8, 8, 256);
}
inline constexpr std::size_t kCgVectors = 5;

/// Moves `rows` of the target by up to step.cg_steps steps. (4 steps + 2) width flops an entry, and for implicit
/// objectives (2 steps + 1) width^2 a row. Source: Takacs, Pilaszy and Tikk 2011.
void solve_rows_by_cg(ThreadPool& pool, const RowStep& step, RowRange rows);

}  // namespace concerto::cpu
