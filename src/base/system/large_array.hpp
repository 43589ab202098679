// Allocates large, randomly accessed arrays in huge pages. With 4 KiB pages, nearly every access would miss the TLB.
// Linux provides 2 MiB pages if they are requested before the memory is first written.
#pragma once

#include <cstddef>
#include <iterator>
#include <vector>

namespace concerto {

/// Requests huge pages for memory that has not been written yet. This is only a hint, and failures are ignored.
void prefer_large_pages(void* begin, std::size_t bytes) noexcept;

/// Works like `array.reserve(count)`, but requests huge pages if the array is large enough.
template <class T>
void reserve_large(std::vector<T>& array, std::size_t count) {
  if (count <= array.capacity()) return;
  std::vector<T> larger;
  larger.reserve(count);
  prefer_large_pages(larger.data(), count * sizeof(T));
  larger.insert(larger.end(), std::make_move_iterator(array.begin()), std::make_move_iterator(array.end()));
  array.swap(larger);
}

/// Returns a vector of `count` value-initialized elements, in huge pages if it is large enough.
template <class T>
[[nodiscard]] std::vector<T> large_array(std::size_t count) {
  std::vector<T> array;
  reserve_large(array, count);
  array.resize(count);
  return array;
}

}  // namespace concerto
