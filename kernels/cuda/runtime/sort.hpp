// Sorting on the device, through CUB (the host machine of the tests has the standard library's). Stable, ascending,
// by some bits of unsigned keys; the result is in `keys`. Scratch comes from the pool.
#pragma once

#include <cstddef>
#include <cstdint>

#include "runtime/runtime.hpp"

namespace concerto::cuda {

/// Sorts 64-bit keys alone. O(size); needs as much again and a little more.
void sort_keys(const Stream& stream, MemoryPool& pool, std::uint64_t* keys, std::size_t size, int bits);

}  // namespace concerto::cuda
