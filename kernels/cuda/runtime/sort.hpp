// Sorts on the device with CUB. The emulator uses the standard library instead.
#pragma once

#include <cstddef>
#include <cstdint>

#include "runtime/runtime.hpp"

namespace concerto::cuda {

/// Sorts `keys` in ascending order of their lowest `bits` bits. The sort is stable and takes linear time. It takes a
/// little more scratch memory from the pool than `keys` occupies.
void sort_keys(const Stream& stream, MemoryPool& pool, std::uint64_t* keys, std::size_t size, int bits);

}  // namespace concerto::cuda
