// Memory aligned to cache lines, for arrays that vector code walks.
#pragma once

#include <cstddef>
#include <new>
#include <vector>

namespace concerto {

inline constexpr std::size_t kCacheLine = 64;

template <class T>
struct CacheAlignedAllocator {
  using value_type = T;
  CacheAlignedAllocator() = default;
  template <class U>
  explicit CacheAlignedAllocator(const CacheAlignedAllocator<U>&) noexcept {}
  T* allocate(std::size_t count) {
    return static_cast<T*>(::operator new (count * sizeof(T), std::align_val_t{kCacheLine}));
  }
  void deallocate(T* pointer, std::size_t) noexcept { ::operator delete (pointer, std::align_val_t{kCacheLine}); }
  friend bool operator==(const CacheAlignedAllocator&, const CacheAlignedAllocator&) noexcept { return true; }
};

/// The same; but `resize` leaves new numbers indeterminate, and their pages untouched.
template <class T>
struct UninitializedAllocator : CacheAlignedAllocator<T> {
  using CacheAlignedAllocator<T>::CacheAlignedAllocator;
  template <class U>
  void construct(U* place) noexcept {
    ::new (static_cast<void*>(place)) U;
  }
};

template <class T>
using AlignedVector = std::vector<T, CacheAlignedAllocator<T>>;

}  // namespace concerto
