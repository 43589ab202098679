// Collects the small results of many kernels, so that the host can read them with one copy and one wait.
#pragma once

#include <cstddef>
#include <functional>
#include <list>
#include <span>
#include <utility>
#include <vector>

#include "runtime/runtime.hpp"
#include "runtime/transfers.hpp"

namespace concerto::cuda {

class KernelResults {
 public:
  /// The pool and the stream must outlive this object.
  KernelResults(MemoryPool& pool, const Stream& stream) : pool_(&pool), stream_(&stream) {}

  /// Returns zero-initialized device memory for `count` values. `deliver` later passes the values to `take`.
  template <class T>
  [[nodiscard]] T* reserve(std::size_t count, std::function<void(std::span<const T>)> take) {
    const Allocation place = reserve_bytes(count * sizeof(T));
    callbacks_.emplace_back([take = std::move(take), values = static_cast<const T*>(place.host), count] {
      take({values, count});
    });
    return static_cast<T*>(place.device);
  }

  /// Waits for all work in the stream and for `downloads`, and then runs the callbacks in order. The callbacks may
  /// throw.
  void deliver(Downloads& downloads);
  void discard() noexcept;

 private:
  struct Allocation {
    void* device;
    const void* host;
  };
  struct Page {
    DeviceArray<std::byte> device;
    std::vector<std::byte> host;
    std::size_t used = 0;
  };
  [[nodiscard]] Allocation reserve_bytes(std::size_t bytes);

  MemoryPool* pool_;
  const Stream* stream_;
  std::list<Page> pages_;
  std::vector<std::function<void()>> callbacks_;
};

}  // namespace concerto::cuda
