// Solves rows with non-negative factors (`Objective::nonnegative`) from their precomputed normal equations.
#pragma once

#include "core/cuda_backend.hpp"

namespace concerto::cuda {

struct SystemArguments;

/// Solves `rows` of the target in `arguments`, starting from their current values. `systems` is in device memory, has
/// the layout of `SystemLayout`, and begins with the system of `rows.begin`. A row whose system is zero becomes zero,
/// unless it has both interactions and a prior.
void solve_nonnegative_rows(const Stream& stream, const SystemArguments& arguments, RowRange rows,
                            const float* systems);

}  // namespace concerto::cuda
