// Conjugate gradient for many short rows in the eigenbasis of Y^T Y, where both the dense term of their systems and the
// preconditioner are diagonal.
//
// In the model's basis, each short row reads those two matrices about five times, which is most of its memory traffic.
// Here the host decomposes Y^T Y once per sweep, and cuBLAS rotates the fixed rows. The short rows are gathered in
// batches, which cuBLAS rotates into the eigenbasis, and back after their steps. The model itself is never rotated.
#pragma once

#include "compute/backend.hpp"
#include "runtime/runtime.hpp"

namespace concerto::cuda {

/// The dimensions of a sweep, counted over all workers.
struct SweepShape {
  ShortRows short_rows;
  RowIndex fixed_rows = 0;
  std::size_t stride = 0;
  std::uint32_t products = 5;  ///< The number of times that a row is multiplied by Y^T Y or by the preconditioner.
};

/// Returns true if the sweep is predicted to be faster in the eigenbasis. The choice affects the last bits of the
/// results, so all workers should decide alike. It therefore depends only on the shapes and the type of GPU, not on the
/// values of the factors.
[[nodiscard]] bool is_rotation_faster(const DeviceFacts& facts, const SweepShape& sweep) noexcept;

/// Returns the batch size for a factor matrix with `rows` rows. A batch is multiplied as a whole even if it is not
/// full, so that all workers get the same kernel from cuBLAS. It therefore has at most 1/128 of the rows and 16 MiB,
/// but never fewer than 1,024 rows.
[[nodiscard]] RowIndex rotated_batch_rows(RowIndex rows, std::size_t stride) noexcept;

/// Returns an upper bound on the extra device memory in bytes that the sweep needs in the eigenbasis.
[[nodiscard]] std::uint64_t rotation_bytes(const SweepShape& sweep) noexcept;

}  // namespace concerto::cuda
