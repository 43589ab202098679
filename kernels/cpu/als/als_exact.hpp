// Rows of an ALS step, solved exactly. Private to kernels/cpu.
#pragma once

#include <cstddef>

#include "concerto/base/thread_pool.hpp"

#include "core/row_system.hpp"
#include "core/turned_table.hpp"

namespace concerto::cpu {

/// Systems up to this size are factored eight at a time. Eight larger ones leave the cache, and one fills the vectors.
inline constexpr std::size_t kMostBatchedSize = 96;

/// Solves `rows` of the target; Error where a system is not positive definite in float. With m the lesser of a row's
/// n entries and the width, m n width + m^3 / 3 flops. For implicit objectives without `turned`, m is the width.
void solve_rows_exactly(ThreadPool& pool, const RowStep& step, RowRange rows, const TurnedTable* turned);

}  // namespace concerto::cpu
