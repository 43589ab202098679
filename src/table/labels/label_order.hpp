// Sorts distinct strings in byte order, using a thread pool.
#pragma once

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

[[nodiscard]] inline const char* store_label(std::string_view text, TextArena& arena) {
  const auto size = static_cast<std::uint32_t>(text.size());  // A line has at most 1 GiB, so the size fits.
  char* const label = arena.allocate(sizeof(size) + text.size());
  std::memcpy(label, &size, sizeof(size));
  std::memcpy(label + sizeof(size), text.data(), text.size());
  return label;
}

/// Returns the eight characters after the first `skip` as an integer that sorts in the same order. A shorter string is
/// padded with zeros.
[[nodiscard]] inline std::uint64_t byte_order_key(std::string_view text, std::size_t skip) noexcept {
  static_assert(std::endian::native == std::endian::little);
  std::uint64_t word = 0;
  if (text.size() >= skip + sizeof(word)) {
    std::memcpy(&word, text.data() + skip, sizeof(word));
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
