// Finds a row in an anchor's sample of negatives.
#pragma once

#include <cstdint>

#include "concerto/base/ids.hpp"

#include "device/launch.cuh"

namespace concerto::cuda {

/// Returns the position of `row` among the `length` ascending rows of `sample`, or `length` if it is absent.
__device__ __forceinline__ std::uint32_t find_in_sample(const RowIndex* sample, std::uint32_t length, RowIndex row) {
  std::uint32_t place = 0;
  for (std::uint32_t size = length; size > 1; size -= size / 2) {
    if (sample[place + size / 2] <= row) place += size / 2;
  }
  return length > 0 && sample[place] == row ? place : length;
}

}  // namespace concerto::cuda
