// A memory pool that rounds allocation sizes up, so that most reallocations have nothing to do.
#include "arrow_module/growing_pool.hpp"

#include <bit>
#include <cstdint>

namespace concerto::arrow_module {
namespace {

/// Rounds `size` up to three significant bits, which adds at most 25%.
std::int64_t capacity_for(std::int64_t size) {
  constexpr std::int64_t kLargest = std::int64_t{1} << 60U;
  if (size < 8 || size > kLargest) return size;
  const auto step = static_cast<std::int64_t>(std::bit_floor(static_cast<std::uint64_t>(size)) / 4);
  return (size + step - 1) / step * step;
}

class GrowingPool final : public arrow::ProxyMemoryPool {
 public:
  GrowingPool() : ProxyMemoryPool(arrow::system_memory_pool()) {}

  arrow::Status Allocate(std::int64_t size, std::int64_t alignment, std::uint8_t** memory) override {
    return ProxyMemoryPool::Allocate(capacity_for(size), alignment, memory);
  }
  arrow::Status Reallocate(std::int64_t from, std::int64_t to, std::int64_t alignment, std::uint8_t** memory) override {
    if (capacity_for(from) == capacity_for(to)) return arrow::Status::OK();
    return ProxyMemoryPool::Reallocate(capacity_for(from), capacity_for(to), alignment, memory);
  }
  void Free(std::uint8_t* memory, std::int64_t size, std::int64_t alignment) override {
    ProxyMemoryPool::Free(memory, capacity_for(size), alignment);
  }
};

}  // namespace

arrow::MemoryPool* growing_pool() {
  static auto* const pool = new GrowingPool;  // NOLINT(*-owning-memory): buffers may be freed at exit
  return pool;
}

}  // namespace concerto::arrow_module
