// Conjugate gradient for rows with few interactions, one row in each SIMD lane. Private to kernels/cpu.
//
// Solving a single short row is a chain of dependent operations: horizontal sums, divisions and loops of unpredictable
// length. These stalls disappear if each row's fixed rows are transposed into one lane of a buffer, the panel. Lanes do
// not affect each other.
#pragma once

#include <cstddef>
#include <span>

#include "concerto/base/aligned.hpp"

#include "core/rotated_factors.hpp"
#include "core/row_system.hpp"

namespace concerto::cpu {

/// Returns the largest number of interactions of a short row. For longer rows, the buffer of transposed fixed rows
/// would exceed the L1 cache by too much.
[[nodiscard]] constexpr EntryIndex max_lane_entries(std::size_t width) noexcept {
  return 2048 / width;
}

/// Returns an upper bound on the size in bytes of the `memory` argument of `solve_short_rows_by_cg`.
[[nodiscard]] constexpr std::size_t short_cg_bytes(std::size_t width) noexcept {
  return (max_lane_entries(width) + 6) * (width + 3) * 16 * sizeof(float);
}

/// Solves `rows` in the given order, which is fastest if they are sorted by length. An implicit objective requires
/// `turned`, and `step` must then read its fixed rows from it. `memory` is scratch space.
void solve_short_rows_by_cg(const RowStep& step, const RotatedFactors* turned, std::span<const RowIndex> rows,
                            AlignedVector<float>& memory);

}  // namespace concerto::cpu
