// The sum of a number over the lanes of a warp, in a fixed order.
#pragma once

#include "device/simt.cuh"

namespace concerto::cuda {

inline constexpr unsigned kEveryLane = 0xffffffffU;

/// Adds the values of the lanes whose numbers differ only in the bits from `low` to below `high`. Both are powers of 2.
__device__ __forceinline__ float lane_sum(float value, unsigned low = 1, unsigned high = 32) {
  for (unsigned step = low; step < high; step *= 2) value += __shfl_xor_sync(kEveryLane, value, step);
  return value;
}

}  // namespace concerto::cuda
