// A pool of buffers for the copies of the fixed matrix that each sweep makes. Private to kernels/cpu.
//
// The operating system takes longer to zero fresh pages than a sweep takes to fill them, so a backend reuses its
// buffers.
#pragma once

#include <cstddef>
#include <memory>
#include <vector>

#include "concerto/base/aligned.hpp"

#include "base/system/large_array.hpp"

namespace concerto::cpu {

class FloatBufferPool {
 public:
  using Floats = std::vector<float, UninitializedAllocator<float>>;

  /// Returns an uninitialized buffer of at least `count` floats. It can be reused once the caller has released the
  /// pointer.
  [[nodiscard]] std::shared_ptr<Floats> acquire(std::size_t count) {
    const auto is_free = [](const std::shared_ptr<Floats>& block) { return block.use_count() == 1; };
    for (const std::shared_ptr<Floats>& block : blocks_) {
      if (is_free(block) && block->size() >= count) return block;
    }
    std::erase_if(blocks_, is_free);
    const std::shared_ptr<Floats>& block = blocks_.emplace_back(std::make_shared<Floats>(count));
    prefer_large_pages(block->data(), count * sizeof(float));
    return block;
  }

 private:
  std::vector<std::shared_ptr<Floats>> blocks_;
};

}  // namespace concerto::cpu
