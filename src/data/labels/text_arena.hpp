// Texts kept one behind the other in large blocks: no allocation for each, and no text moves while the arena lives.
#pragma once

#include <cstddef>
#include <memory>
#include <string_view>
#include <vector>

namespace concerto::data {

class TextArena {
 public:
  /// Room for `size` characters, to be written by the caller.
  [[nodiscard]] char* allocate(std::size_t size);
  /// A copy of `text`, valid until `clear`.
  [[nodiscard]] std::string_view copy(std::string_view text);
  /// Forgets all texts, keeps the memory.
  void clear() noexcept;

 private:
  struct Block {
    std::unique_ptr<char[]> bytes;
    std::size_t size = 0;
  };
  std::vector<Block> blocks_;
  std::size_t block_ = 0;  // the block being filled
  std::size_t used_ = 0;   // bytes of it
};

}  // namespace concerto::data
