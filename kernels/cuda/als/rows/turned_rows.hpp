// Conjugate gradient for many short rows in the eigenbasis of Y^T Y, where the dense part of their systems and the
// preconditioner are diagonal.
//
// In the model's basis, each short row reads those two matrices about five times, which is most of its traffic. Here
// the host decomposes Y^T Y once in a sweep, and cuBLAS turns the fixed rows. The short rows are gathered in batches,
// which cuBLAS turns into the eigenbasis, and back after their steps. The model itself is never rotated.
#pragma once

#include "concerto/compute/backend.hpp"

#include "runtime/runtime.hpp"

namespace concerto::cuda {

/// A half-sweep over all workers.
struct SweepShape {
  ShortRows moved;
  RowIndex fixed_rows = 0;
  std::size_t stride = 0;
  std::uint32_t products = 5;  ///< How often a row is multiplied by one of the two matrices.
};

/// Predicts whether the sweep takes less time in the eigenbasis. All workers must decide alike, because the last bits
/// of a row depend on it, so this looks only at shapes.
[[nodiscard]] bool pays_to_turn(const DeviceFacts& facts, const SweepShape& sweep) noexcept;

/// Returns the rows of a batch, for a table of `rows`. A batch is multiplied whole even if it is not full, so that all
/// workers get the same kernel from cuBLAS. It is therefore a small share of the table, and at most 16 MiB.
[[nodiscard]] RowIndex turned_batch_rows(RowIndex rows, std::size_t stride) noexcept;

/// The most device memory that the sweep needs for this.
[[nodiscard]] std::uint64_t turning_bytes(const SweepShape& sweep) noexcept;

}  // namespace concerto::cuda
