// The pool of device memory: sizes are rounded so that blocks of equal use are of equal size, freed blocks are kept,
// and all of them go back to the device before a request is refused.
#include <algorithm>
#include <string>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "runtime/runtime.hpp"

namespace concerto::cuda {
namespace {

std::string mebibytes(std::uint64_t bytes) {
  return fmt::format("{:.1f} MiB", static_cast<double>(bytes) / (1 << 20));
}

}  // namespace

PinnedBytes::PinnedBytes(std::size_t bytes, int device) : size_(bytes), device_(device) {
  const DeviceScope scope(device_);
  data_ = quietly(raw_allocate_pinned, bytes);
  if (data_ == nullptr) {
    throw Error(ErrorCode::kOutOfMemory, fmt::format("cannot allocate {} of pinned host memory", mebibytes(bytes)),
                "cuda");
  }
}

PinnedBytes::~PinnedBytes() {
  if (data_ == nullptr) return;
  const DeviceScope scope(device_);
  quietly(raw_free_pinned, data_);
}

MemoryPool::~MemoryPool() {
  give_back_kept();
}

std::size_t MemoryPool::rounded(std::size_t bytes) noexcept {
  constexpr std::size_t kSmall = 512;
  constexpr std::size_t kLarge = std::size_t{2} << 20;
  const std::size_t step = bytes < kLarge ? kSmall : kLarge;
  return (bytes + step - 1) / step * step;
}

void MemoryPool::give_back_kept() noexcept {
  const DeviceScope scope(device_);
  for (const auto& [size, pointer] : kept_) quietly(raw_free, pointer);
  kept_.clear();
  kept_bytes_ = 0;
}

std::uint64_t MemoryPool::available_bytes() const {
  const DeviceScope scope(device_);
  const std::uint64_t device = free_memory() + kept_bytes_;
  if (limit_ == 0) return device;
  return std::min(device, limit_ > used_ ? limit_ - used_ : 0);
}

std::uint64_t MemoryPool::spare_bytes() const {
  const std::uint64_t available = available_bytes();
  return available - std::min<std::uint64_t>(available, peak_ - used_);
}

void* MemoryPool::allocate(std::size_t bytes, const char* what) {
  if (bytes == 0) return nullptr;
  const std::size_t size = keeps_freed_memory() ? rounded(bytes) : bytes;
  void* pointer = nullptr;
  if (limit_ == 0 || used_ + size <= limit_) {
    const auto kept = kept_.find(size);
    if (kept != kept_.end()) {
      pointer = kept->second;
      kept_bytes_ -= size;
      kept_.erase(kept);
    } else {
      const DeviceScope scope(device_);
      pointer = quietly(raw_allocate, size);
      if (pointer == nullptr && !kept_.empty()) {
        give_back_kept();
        pointer = quietly(raw_allocate, size);
      }
    }
  }
  if (pointer == nullptr) {
    throw Error(ErrorCode::kOutOfMemory,
                fmt::format("cannot allocate {}: {} of GPU memory needed, {} free, {} in use; use a GPU with more "
                            "free memory, or set compute.backend = \"cpu\"",
                            what, mebibytes(bytes), mebibytes(available_bytes()), mebibytes(used_)),
                "GPU memory");
  }
  used_ += size;
  peak_ = std::max(peak_, used_);
  return pointer;
}

void MemoryPool::release(void* pointer, std::size_t bytes) noexcept {
  if (pointer == nullptr) return;
  const std::size_t size = keeps_freed_memory() ? rounded(bytes) : bytes;
  used_ -= size;
  if (keeps_freed_memory()) {
    kept_.emplace(size, pointer);
    kept_bytes_ += size;
  } else {
    const DeviceScope scope(device_);
    quietly(raw_free, pointer);
  }
}

}  // namespace concerto::cuda
