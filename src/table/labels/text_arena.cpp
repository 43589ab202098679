// See text_arena.hpp. Block sizes double up to a limit, so that a small arena uses little memory and a large one needs
// few allocations.
#include "table/labels/text_arena.hpp"

#include <algorithm>

#include "base/system/large_array.hpp"

namespace concerto::data {
namespace {
constexpr std::size_t kFirstBlockBytes = std::size_t{1} << 12U;
constexpr std::size_t kLastBlockBytes = std::size_t{1} << 23U;
}  // namespace

char* TextArena::allocate(std::size_t size) {
  while (block_ < blocks_.size() && blocks_[block_].size - used_ < size) {
    ++block_;
    used_ = 0;
  }
  if (block_ == blocks_.size()) {
    const std::size_t usual = blocks_.empty() ? kFirstBlockBytes : std::min(2 * blocks_.back().size, kLastBlockBytes);
    const std::size_t bytes = std::max(usual, size);
    blocks_.push_back({std::make_unique_for_overwrite<char[]>(bytes), bytes});
    prefer_large_pages(blocks_.back().bytes.get(), bytes);
    used_ = 0;
  }
  char* const place = blocks_[block_].bytes.get() + used_;
  used_ += size;
  return place;
}

std::string_view TextArena::copy(std::string_view text) {
  char* const place = allocate(text.size());
  std::copy(text.begin(), text.end(), place);
  return {place, text.size()};
}

void TextArena::clear() noexcept {
  block_ = 0;
  used_ = 0;
}

}  // namespace concerto::data
