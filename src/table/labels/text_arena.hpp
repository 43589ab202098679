// An arena that stores strings contiguously in large blocks. It avoids an allocation per string, and never moves a
// string.
#pragma once

#include <cstddef>
#include <memory>
#include <string_view>
#include <vector>

namespace concerto::data {

class TextArena {
 public:
  /// Returns uninitialized space for `size` characters.
  [[nodiscard]] char* allocate(std::size_t size);
  /// Returns a copy of `text` that is valid until `clear` is called.
  [[nodiscard]] std::string_view copy(std::string_view text);
  /// Discards all strings, but keeps the memory for reuse.
  void clear() noexcept;

 private:
  struct Block {
    std::unique_ptr<char[]> bytes;
    std::size_t size = 0;
  };
  std::vector<Block> blocks_;
  std::size_t block_ = 0;  // The index of the block that is being filled.
  std::size_t used_ = 0;   // The number of bytes used in the block that is being filled.
};

}  // namespace concerto::data
