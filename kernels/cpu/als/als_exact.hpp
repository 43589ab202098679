// Solves the rows of an ALS step exactly, by Cholesky factorization. Private to kernels/cpu.
#pragma once

#include <cstddef>

#include "base/thread_pool.hpp"
#include "core/rotated_factors.hpp"
#include "core/row_system.hpp"

namespace concerto::cpu {

/// Systems up to this size are factored eight at a time. Eight larger systems would not fit in the cache, and a single
/// one is large enough to fill the SIMD vectors.
inline constexpr std::size_t kMaxBatchedSize = 96;

/// Solves `rows` of the target. Throws Error if a system is not positive definite in single precision.
///
/// A row with n interactions takes about m * n * width + m^3 / 3 flops, where m = min(n, width). For implicit
/// objectives, m is always the width unless the rotated factors `turned` are given. Non-negative objectives use an
/// iterative method instead, which also accepts singular systems (see nonnegative-inl.h).
void solve_rows_exactly(ThreadPool& pool, const RowStep& step, RowRange rows, const RotatedFactors* turned);

}  // namespace concerto::cpu
