// Sorting through CUB's device-wide algorithms. The only file that holds their templates: they take long
// to compile.
#include <cub/device/device_radix_sort.cuh>
#include <utility>

#include "nvidia/checked.hpp"
#include "runtime/sort.hpp"

namespace concerto::cuda {
namespace {

/// Calls an algorithm of CUB twice, as it wants to be called: for the size of its scratch, then with it.
template <class Algorithm>
void with_scratch(MemoryPool& pool, const char* what, const Algorithm& run) {
  std::size_t bytes = 0;
  check_cuda(run(nullptr, bytes), what);
  DeviceArray<unsigned char> scratch(pool, bytes == 0 ? 1 : bytes, what);
  check_cuda(run(scratch.data(), bytes), what);
}

cudaStream_t native(const Stream& stream) {
  return static_cast<cudaStream_t>(stream.native());
}

}  // namespace

void sort_keys(const Stream& stream, MemoryPool& pool, std::uint64_t* keys, std::size_t size, int bits) {
  const DeviceScope scope(stream.device());
  DeviceArray<std::uint64_t> other(pool, size, "sorted keys");
  cub::DoubleBuffer<std::uint64_t> buffer(keys, other.data());
  with_scratch(pool, "a sort", [&](void* scratch, std::size_t& bytes) {
    return cub::DeviceRadixSort::SortKeys(scratch, bytes, buffer, size, 0, bits, native(stream));
  });
  if (buffer.Current() != keys) copy_on_device(stream, keys, buffer.Current(), size * sizeof(std::uint64_t));
}

}  // namespace concerto::cuda
