// Distinct texts put into byte order by all threads.
#pragma once

#include <cstdint>
#include <cstring>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/thread_pool.hpp"

#include "data/labels/text_arena.hpp"

namespace concerto::data {

/// A text with its number. The text is stored with its length in front, so that a place in memory is all one needs.
struct NumberedLabel {
  const char* label;
  std::uint32_t number;
  std::uint32_t bucket;  // while sorting
};

[[nodiscard]] inline std::string_view label_text(const char* label) noexcept {
  std::uint32_t size = 0;
  std::memcpy(&size, label, sizeof(size));
  return {label + sizeof(size), size};
}

[[nodiscard]] inline const char* store_label(std::string_view text, TextArena& arena) {
  const auto size = static_cast<std::uint32_t>(text.size());  // a line has at most 1 GiB
  char* const label = arena.allocate(sizeof(size) + text.size());
  std::memcpy(label, &size, sizeof(size));
  std::memcpy(label + sizeof(size), text.data(), text.size());
  return label;
}

/// The texts of all parts in ascending byte order; ranks[number] becomes the place of each. No two are equal.
[[nodiscard]] std::vector<std::string> sort_labels(std::vector<std::vector<NumberedLabel>> parts,
                                                   std::vector<std::uint32_t>& ranks, ThreadPool& pool);

}  // namespace concerto::data
