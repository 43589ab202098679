// Sorts distinct strings in byte order, using a thread pool.
#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>
#include <vector>

#include "base/thread_pool.hpp"
#include "table/labels/text_arena.hpp"

namespace concerto::data {

/// A string and its number. `label` points to a 32-bit length followed by the characters, so one pointer identifies the
/// string.
struct NumberedLabel {
  const char* label;
  std::uint32_t number;
  std::uint32_t bucket;  // Scratch space for `sort_labels`.
};

[[nodiscard]] inline std::string_view label_text(const char* label) noexcept {
  std::uint32_t size = 0;
  std::memcpy(&size, label, sizeof(size));
  return {label + sizeof(size), size};
}

/// Writes the length and the characters of `text` to `label`, and returns it.
inline const char* write_label(std::string_view text, char* label) noexcept {
  const auto size = static_cast<std::uint32_t>(text.size());  // A line has at most 1 GiB, so the size fits.
  std::memcpy(label, &size, sizeof(size));
  std::memcpy(label + sizeof(size), text.data(), text.size());
  return label;
}

[[nodiscard]] inline const char* store_label(std::string_view text, TextArena& arena) {
  return write_label(text, arena.allocate(sizeof(std::uint32_t) + text.size()));
}

/// Returns the eight characters after the first `skip` as an integer that sorts in the same order. A shorter string is
/// padded with zeros.
[[nodiscard]] inline std::uint64_t byte_order_key(std::string_view text, std::size_t skip) noexcept {
  static_assert(std::endian::native == std::endian::little);
  std::uint64_t word = 0;
  if (text.size() > skip && text.size() >= sizeof(word)) {
    const std::size_t start = std::min(skip, text.size() - sizeof(word));  // A copy of a fixed size needs no call.
    std::memcpy(&word, text.data() + start, sizeof(word));
    word >>= 8 * (skip - start);
  } else if (text.size() > skip) {
    std::memcpy(&word, text.data() + skip, text.size() - skip);
  }
  return std::byteswap(word);
}

/// Returns the strings of all `parts` in ascending byte order, and sets `ranks[number]` to the sorted position of each.
/// The strings must be distinct.
[[nodiscard]] std::vector<std::string> sort_labels(std::vector<std::vector<NumberedLabel>> parts,
                                                   std::vector<std::uint32_t>& ranks, ThreadPool& pool);

}  // namespace concerto::data
