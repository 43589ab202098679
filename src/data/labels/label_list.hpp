// The ids of a column that are text, of one chunk of lines and in its order. Equal ones are told in a LabelTable.
#pragma once

#include <cstddef>
#include <cstdint>
#include <numeric>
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
  std::uint32_t refer(std::string_view text) {
    texts_.emplace_back(text.data(), text.size());
    return static_cast<std::uint32_t>(texts_.size() - 1);
  }
  /// Does that for many texts, and stores their positions.
  void refer(std::span<const std::string_view> texts, std::uint32_t* positions) {
    std::iota(positions, positions + texts.size(), static_cast<std::uint32_t>(texts_.size()));
    texts_.insert(texts_.end(), texts.begin(), texts.end());
  }
  [[nodiscard]] std::size_t size() const noexcept { return texts_.size(); }
  [[nodiscard]] std::span<const std::string_view> texts() const noexcept { return texts_; }
  /// Drops what was put behind the first `size` texts.
  void shrink(std::size_t size) noexcept { texts_.resize(size); }
  void clear() noexcept {
    texts_.clear();
    copies_.clear();
  }

 private:
  std::vector<std::string_view> texts_;
  TextArena copies_;
};

}  // namespace concerto::data
