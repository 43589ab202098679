// Conjugate gradient for many short rows in the eigenbasis of Y^T Y, where the dense part of their systems and the
// preconditioner are diagonal.
//
// In the model's basis, each short row reads those two matrices about five times, which is most of its traffic. Here
// the host decomposes Y^T Y once in a sweep, and cuBLAS turns the fixed rows. It then turns each window of target rows
// into the eigenbasis, and back after their steps. The model itself is never rotated.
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

/// Two windows of this size stay in the second-level cache of an L4, A100 or H100.
inline constexpr std::size_t kTurnedWindowBytes = std::size_t{16} << 20U;

[[nodiscard]] constexpr RowIndex turned_window_rows(std::size_t stride) noexcept {
  return static_cast<RowIndex>(kTurnedWindowBytes / (stride * sizeof(float)));
}

}  // namespace concerto::cuda
