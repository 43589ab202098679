// Conjugate gradient for rows with few entries, one row in each SIMD lane. Private to kernels/cpu.
//
// A short row alone is a chain of dependent operations: horizontal sums, divisions and loops of unpredictable length.
// With its fixed rows transposed into a lane of a panel, none of these remain. Lanes do not affect each other.
#pragma once

#include <cstddef>
#include <span>

#include "concerto/base/aligned.hpp"

#include "core/row_system.hpp"
#include "core/turned_table.hpp"

namespace concerto::cpu {

/// Rows with at most so many entries are short. The panel of longer rows would spill too far out of the L1 cache.
[[nodiscard]] constexpr EntryIndex most_lane_entries(std::size_t width) noexcept {
  return 2048 / width;
}

/// The most that `memory` takes.
[[nodiscard]] constexpr std::size_t short_cg_bytes(std::size_t width) noexcept {
  return (most_lane_entries(width) + 6) * (width + 3) * 16 * sizeof(float);
}

/// Rows are solved in the given order, which is fastest if it is by length. An implicit objective needs a turned table,
/// whose rows `step` must gather.
void solve_short_rows_by_cg(const RowStep& step, const TurnedTable* turned, std::span<const RowIndex> rows,
                            AlignedVector<float>& memory);

}  // namespace concerto::cpu
