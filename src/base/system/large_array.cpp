// Calls madvise on the huge pages that lie entirely within an array.
#include "base/system/large_array.hpp"

#include <cstdint>

#include <sys/mman.h>

namespace concerto {

void prefer_large_pages(void* begin, std::size_t bytes) noexcept {
  constexpr std::uintptr_t kPageBytes = std::uintptr_t{1} << 21U;
  const auto address = reinterpret_cast<std::uintptr_t>(begin);
  const std::uintptr_t first = (address + kPageBytes - 1) / kPageBytes * kPageBytes;
  const std::uintptr_t end = (address + bytes) / kPageBytes * kPageBytes;
  if (begin == nullptr || first >= end) return;
  (void)::madvise(static_cast<char*>(begin) + (first - address), end - first, MADV_HUGEPAGE);
}

}  // namespace concerto
