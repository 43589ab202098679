// Plain C++ for the instructions that GPUs below compute capability 8.0 lack. The emulator runs the same code.
//
// Include it only from device/simt.cuh, which defines the CUDA keywords in the emulator.
#pragma once

#include <cstdint>

namespace concerto::cuda {

/// Rounds the bits of an fp32 value to the nearest bf16, with ties to even. NaN stays NaN.
__device__ __forceinline__ std::uint16_t round_to_bf16(std::uint32_t bits) {
  if ((bits & 0x7fffffffU) > 0x7f800000U) return 0x7fffU;
  return static_cast<std::uint16_t>((bits + 0x7fffU + (bits >> 16 & 1U)) >> 16);
}

/// Copies `Bytes` bytes in one access, or writes zeros without reading if `from_bytes` is 0.
template <unsigned Bytes>
__device__ __forceinline__ void copy_synchronously(void* to, const void* from, unsigned from_bytes) {
  struct alignas(Bytes) Words {
    std::uint32_t words[Bytes / 4];
  };
  Words value{};
  if (from_bytes != 0) value = *static_cast<const Words*>(from);
  *static_cast<Words*>(to) = value;
}

}  // namespace concerto::cuda
