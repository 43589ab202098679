// Prefaults, reserves and releases memory pages (see pages.hpp). Prefaulting needs MADV_POPULATE_WRITE (Linux 5.14),
// and releasing freed memory needs glibc's malloc_trim.
#include "base/system/pages.hpp"

#include <algorithm>
#include <cstdint>
#include <new>

#include <malloc.h>
#include <sys/mman.h>
#include <unistd.h>

namespace concerto {

void fetch_pages(void* begin, std::size_t bytes) noexcept {
  constexpr int kPopulateWrite = 23;  // MADV_POPULATE_WRITE, which older headers do not define.
  const auto page = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
  const std::size_t before = (page - reinterpret_cast<std::uintptr_t>(begin) % page) % page;
  if (bytes > before) (void)::madvise(static_cast<char*>(begin) + before, bytes - before, kPopulateWrite);
}

void fetch_pages(void* begin, std::size_t bytes, ThreadPool& pool) {
  constexpr std::size_t kLargePage = std::size_t{1} << 21U;
  if (bytes < kLargePage) return;
  // Split the work at huge page boundaries, so that no two threads fault in the same page.
  const std::size_t into_page = reinterpret_cast<std::uintptr_t>(begin) % kLargePage;
  pool.parallel_for(into_page + bytes, kLargePage, [&](std::size_t first, std::size_t last, unsigned) {
    first = std::max(first, into_page);
    fetch_pages(static_cast<char*>(begin) + (first - into_page), last - first);
  });
}

void release_freed_memory() noexcept {
#ifdef __GLIBC__
  (void)::malloc_trim(0);
#endif
}

void* reserve_pages(std::size_t bytes) {
  bytes = std::max<std::size_t>(bytes, 1);
  void* const begin =
      ::mmap(nullptr, bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
  if (begin == MAP_FAILED) throw std::bad_alloc();
  (void)::madvise(begin, bytes, MADV_NOHUGEPAGE);  // Huge pages would use memory for addresses that are never written.
  return begin;
}

void free_pages(void* begin, std::size_t bytes) noexcept {
  ::munmap(begin, std::max<std::size_t>(bytes, 1));
}

void clear_pages(void* begin, std::size_t bytes) noexcept {
  const auto page = static_cast<std::size_t>(::sysconf(_SC_PAGESIZE));
  auto* const first = static_cast<char*>(begin);
  const std::size_t before = std::min(bytes, (page - reinterpret_cast<std::uintptr_t>(begin) % page) % page);
  std::size_t whole = (bytes - before) / page * page;
  (void)::madvise(first + before, whole, MADV_NOHUGEPAGE);
  if (::madvise(first + before, whole, MADV_DONTNEED) != 0) whole = 0;  // The process may have locked its memory.
  std::fill_n(first, before, 0);
  std::fill(first + before + whole, first + bytes, 0);
}

}  // namespace concerto
