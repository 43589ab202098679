// bf16 in kernels: a bf16 is the upper half of an fp32.
#pragma once

#include <cstdint>

#include "device/simt.cuh"

namespace concerto::cuda {

__device__ __forceinline__ float bf16_low(std::uint32_t pair) {
  return __uint_as_float(pair << 16);
}
__device__ __forceinline__ float bf16_high(std::uint32_t pair) {
  return __uint_as_float(pair & 0xffff0000U);
}
__device__ __forceinline__ float bf16_value(std::uint16_t bits) {
  return __uint_as_float(static_cast<std::uint32_t>(bits) << 16);
}

__device__ __forceinline__ float element_value(float element) {
  return element;
}
__device__ __forceinline__ float element_value(std::uint16_t element) {
  return bf16_value(element);
}

/// The 16 bytes of a row's elements as floats.
template <class Value>
__device__ __forceinline__ void widen(const uint4& bits, float (&values)[16 / sizeof(Value)]) {
  if constexpr (sizeof(Value) == 2) {
    values[0] = bf16_low(bits.x);
    values[1] = bf16_high(bits.x);
    values[2] = bf16_low(bits.y);
    values[3] = bf16_high(bits.y);
    values[4] = bf16_low(bits.z);
    values[5] = bf16_high(bits.z);
    values[6] = bf16_low(bits.w);
    values[7] = bf16_high(bits.w);
  } else {
    values[0] = __uint_as_float(bits.x);
    values[1] = __uint_as_float(bits.y);
    values[2] = __uint_as_float(bits.z);
    values[3] = __uint_as_float(bits.w);
  }
}

}  // namespace concerto::cuda
