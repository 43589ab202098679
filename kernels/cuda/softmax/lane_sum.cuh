// Sums a value over the lanes of a warp, in a fixed order.
#pragma once

#include "device/simt.cuh"

namespace concerto::cuda {

inline constexpr unsigned kEveryLane = 0xffffffffU;

/// Returns the sum of `value` over the lanes whose indices differ from this lane's only in the bits with values in
/// [low, high). Both limits must be powers of 2.
__device__ __forceinline__ float lane_sum(float value, unsigned low = 1, unsigned high = 32) {
  for (unsigned step = low; step < high; step *= 2) value += __shfl_xor_sync(kEveryLane, value, step);
  return value;
}

}  // namespace concerto::cuda
