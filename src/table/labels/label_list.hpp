// The string ids (labels) in one column of a chunk of lines, in input order. The list may contain duplicates, which are
// merged later by a `LabelTable`.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "table/labels/text_arena.hpp"

namespace concerto::data {

class LabelList {
 public:
  /// Appends a copy of `text` and returns its position.
  std::uint32_t insert(std::string_view text) { return insert_view(copies_.copy(text)); }
  /// Appends `text` without copying it, and returns its position. `text` must stay valid until `clear` is called.
  [[gnu::always_inline]] std::uint32_t insert_view(std::string_view text) {
    if (size_ == texts_.size()) texts_.resize(2 * size_ + 1);
    texts_[size_] = text;
    return static_cast<std::uint32_t>(size_++);
  }
  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  [[nodiscard]] std::span<const std::string_view> texts() const noexcept { return {texts_.data(), size_}; }
  /// Removes all but the first `size` texts.
  void shrink(std::size_t size) noexcept { size_ = std::min(size, size_); }
  void clear() noexcept {
    size_ = 0;
    copies_.clear();
  }

 private:
  std::vector<std::string_view> texts_;  // Only the first `size_` elements are in use.
  std::size_t size_ = 0;
  TextArena copies_;
};

}  // namespace concerto::data
