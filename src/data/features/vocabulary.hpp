// Distinct texts, numbered in the order in which they were added. A text takes about 20 bytes besides its own.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace concerto {

class Vocabulary {
 public:
  [[nodiscard]] std::uint32_t size() const noexcept { return static_cast<std::uint32_t>(begins_.size() - 1); }
  [[nodiscard]] std::string_view operator[](std::uint32_t number) const noexcept {
    return std::string_view(letters_).substr(begins_[number], begins_[number + 1] - begins_[number]);
  }

  [[nodiscard]] std::optional<std::uint32_t> find(std::string_view text) const noexcept {
    const std::uint32_t found = slots_[slot_of(text)];
    return found == 0 ? std::nullopt : std::optional(found - 1);
  }

  /// Returns the number of the text, which may have been added before.
  std::uint32_t add(std::string_view text) {
    if (const std::optional<std::uint32_t> known = find(text)) return *known;
    if (2 * begins_.size() > slots_.size()) {
      slots_.assign(2 * slots_.size(), 0);
      for (std::uint32_t number = 0; number < size(); ++number) slots_[slot_of((*this)[number])] = number + 1;
    }
    slots_[slot_of(text)] = size() + 1;
    letters_ += text;
    begins_.push_back(letters_.size());
    return size() - 1;
  }

 private:
  /// The slot that has the text, or the free one where it belongs.
  [[nodiscard]] std::size_t slot_of(std::string_view text) const noexcept {
    std::size_t slot = std::hash<std::string_view>()(text) & (slots_.size() - 1);
    while (slots_[slot] != 0 && (*this)[slots_[slot] - 1] != text) slot = (slot + 1) & (slots_.size() - 1);
    return slot;
  }

  std::string letters_;
  std::vector<std::uint64_t> begins_{0};
  std::vector<std::uint32_t> slots_{0, 0};  ///< a number plus 1, or 0 if free
};

}  // namespace concerto
