// When memory comes from the system, and when it goes back.
#pragma once

#include <cstddef>
#include <vector>

#include "concerto/base/large_array.hpp"
#include "concerto/base/thread_pool.hpp"

namespace concerto {

/// Has the system clear the pages of memory that is about to be written, which takes longer than writing them. Changes
/// no byte, and does nothing where there is no such memory. A wish: where it is not met, pages come when they are
/// written.
void fetch_pages(void* begin, std::size_t bytes) noexcept;
/// The same on all threads.
void fetch_pages(void* begin, std::size_t bytes, ThreadPool& pool);

/// large_array(count), sooner.
template <class T>
[[nodiscard]] std::vector<T> large_array(std::size_t count, ThreadPool& pool) {
  std::vector<T> array;
  reserve_large(array, count);
  fetch_pages(array.data(), count * sizeof(T), pool);
  array.resize(count);
  return array;
}

/// Gives back what was freed and the allocator keeps: it counts as the process's, and large arrays never reuse it.
void release_freed_memory() noexcept;

}  // namespace concerto
