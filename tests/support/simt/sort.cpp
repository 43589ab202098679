// The sort of kernels/cuda/runtime/sort.hpp by the standard library. Only the low `bits` of a key are
// looked at, as on the device.
#include "runtime/sort.hpp"

#include <algorithm>
#include <numeric>
#include <utility>
#include <vector>

#include "streams.hpp"

namespace concerto::cuda {
namespace {

template <class Key>
Key low_bits(Key key, int bits) {
  return bits >= static_cast<int>(8 * sizeof(Key)) ? key : key & ((Key{1} << bits) - 1);
}

}  // namespace

void sort_keys(const Stream& stream, MemoryPool&, std::uint64_t* keys, std::size_t size, int bits) {
  simt::run_now(stream, [&] {
    std::stable_sort(keys, keys + size,
                     [bits](std::uint64_t a, std::uint64_t b) { return low_bits(a, bits) < low_bits(b, bits); });
  });
}

}  // namespace concerto::cuda
