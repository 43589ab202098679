// A set of distinct strings, numbered in insertion order. Each string has about 50 bytes of overhead.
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

  bool operator==(const Vocabulary& other) const { return begins_ == other.begins_ && letters_ == other.letters_; }

  [[nodiscard]] std::optional<std::uint32_t> find(std::string_view text) const noexcept {
    const std::uint32_t found = slots_[slot_of(text)].number;
    return found == 0 ? std::nullopt : std::optional(found - 1);
  }

  /// Prefetches the hash slot of `text`, to speed up a later lookup.
  void prefetch(std::string_view text) const noexcept { __builtin_prefetch(&slots_[first_slot(key_of(text))]); }

  /// Adds `text` if it is new, and returns its number.
  std::uint32_t add(std::string_view text) {
    if (const std::optional<std::uint32_t> known = find(text)) return *known;
    if (2 * begins_.size() > slots_.size()) {
      slots_.assign(2 * slots_.size(), {});
      for (std::uint32_t number = 0; number < size(); ++number)
        slots_[slot_of((*this)[number])] = {key_of((*this)[number]), number + 1};
    }
    slots_[slot_of(text)] = {key_of(text), size() + 1};
    letters_ += text;
    begins_.push_back(letters_.size());
    return size() - 1;
  }

 private:
  struct Slot {
    std::uint64_t key = 0;
    std::uint32_t number = 0;  ///< The string's number plus 1, or 0 if the slot is free.
  };
  static constexpr std::size_t kLongestInKey = 7;

  /// Returns the key of a string. A short string is packed into its key, so that a lookup needs to read only the slots.
  /// The key of a longer string is its hash.
  [[nodiscard]] static std::uint64_t key_of(std::string_view text) noexcept {
    if (text.size() > kLongestInKey) return std::hash<std::string_view>()(text) | (std::uint64_t{1} << 63U);
    std::uint64_t key = text.size();
    for (const char letter : text) key = (key << 8U) | static_cast<unsigned char>(letter);
    return key;
  }

  [[nodiscard]] std::size_t first_slot(std::uint64_t key) const noexcept {
    constexpr std::uint64_t kGoldenRatio = 0x9E3779B97F4A7C15;
    return (((key ^ (key >> 29U)) * kGoldenRatio) >> 32U) & (slots_.size() - 1);
  }

  /// Returns the slot that holds `text`, or the free slot where it would be inserted.
  [[nodiscard]] std::size_t slot_of(std::string_view text) const noexcept {
    const std::uint64_t key = key_of(text);
    for (std::size_t at = first_slot(key);; at = (at + 1) & (slots_.size() - 1)) {
      const Slot& slot = slots_[at];
      if (slot.number == 0 || (slot.key == key && (text.size() <= kLongestInKey || (*this)[slot.number - 1] == text)))
        return at;
    }
  }

  std::string letters_;
  std::vector<std::uint64_t> begins_{0};
  std::vector<Slot> slots_{Slot{}, Slot{}};
};

}  // namespace concerto
