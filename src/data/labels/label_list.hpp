// The ids of a column that are text, of one chunk of lines and in its order. Equal ones are told in a LabelTable.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string_view>
#include <vector>

#include "data/labels/text_arena.hpp"

namespace concerto::data {

class LabelList {
 public:
  /// Puts a copy of `text` at the end and returns its position.
  std::uint32_t insert(std::string_view text) { return refer(copies_.copy(text)); }
  /// The same without a copy: `text` lives until `clear`.
  [[gnu::always_inline]] std::uint32_t refer(std::string_view text) {
    if (size_ == texts_.size()) texts_.resize(2 * size_ + 1);
    texts_[size_] = text;
    return static_cast<std::uint32_t>(size_++);
  }
  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  [[nodiscard]] std::span<const std::string_view> texts() const noexcept { return {texts_.data(), size_}; }
  /// Drops what was put behind the first `size` texts.
  void shrink(std::size_t size) noexcept { size_ = std::min(size, size_); }
  void clear() noexcept {
    size_ = 0;
    copies_.clear();
  }

 private:
  std::vector<std::string_view> texts_;  // Only the first `size_` count.
  std::size_t size_ = 0;
  TextArena copies_;
};

}  // namespace concerto::data
