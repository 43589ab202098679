// Controls when memory pages are obtained from the operating system and when they are returned.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "base/system/large_array.hpp"
#include "base/thread_pool.hpp"

namespace concerto {

/// Prefaults memory that is about to be written. The kernel must zero each new page, which takes longer than the write
/// itself. Does not change the contents, and ignores unmapped addresses. This is only a hint. If it fails, pages are
/// faulted in when they are first written.
void fetch_pages(void* begin, std::size_t bytes) noexcept;
/// Prefaults memory in parallel on the threads of `pool`. Does nothing for less than 2 MiB.
void fetch_pages(void* begin, std::size_t bytes, ThreadPool& pool);

/// Returns the same vector as `large_array(count)`, but is faster because it prefaults the pages in parallel.
template <class T>
[[nodiscard]] std::vector<T> large_array(std::size_t count, ThreadPool& pool) {
  std::vector<T> array;
  reserve_large(array, count);
  fetch_pages(array.data(), count * sizeof(T), pool);
  array.resize(count);
  return array;
}

/// Returns freed memory from the allocator to the operating system. Otherwise this memory would still count against the
/// process, although large arrays never reuse it.
void release_freed_memory() noexcept;

/// Reserves address space that reads as zeros and uses physical memory only for pages that are written. The size may
/// exceed the machine's memory. Throws std::bad_alloc.
[[nodiscard]] void* reserve_pages(std::size_t bytes);
void free_pages(void* begin, std::size_t bytes) noexcept;
/// Sets part of a range from `reserve_pages`, or of a large allocation, to zero. The pages that lie entirely within
/// that part are returned to the system.
void clear_pages(void* begin, std::size_t bytes) noexcept;

// The following functions never change the contents of memory. They drop or load pages only if the memory belongs to a
// `MappedFile` of an unencrypted file.

/// Removes pages from the resident memory of the process. They are mapped again when they are next read.
void drop_file_pages(std::span<const std::byte> bytes) noexcept;
/// Reads pages from disk with many concurrent requests, and blocks until they are loaded.
void load_file_pages(std::span<const std::byte> bytes) noexcept;
/// Calls `visit` on consecutive pieces of a few megabytes, and drops the pages of each piece afterwards.
void stream_pages(std::span<const std::byte> bytes, const std::function<void(std::span<const std::byte>)>& visit);
/// Returns the checksum of `bytes`, reading them with `stream_pages`.
[[nodiscard]] std::uint64_t streamed_checksum(std::span<const std::byte> bytes);

}  // namespace concerto
