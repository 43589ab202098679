// Finds the end of a text field by scanning eight characters at a time, as parse_number.hpp does for numbers.
#pragma once

#include <bit>
#include <cstdint>
#include <cstring>
#include <string_view>

namespace concerto::data {

/// Returns a pointer to the first character from `text` on that is `delimiter`, a double quote, a control character or
/// non-ASCII. Such a character must exist, and must be followed by `kReadAhead` readable bytes.
[[nodiscard]] inline const char* find_plain_field_end(const char* text, char delimiter) noexcept {
  constexpr std::uint64_t kOnes = 0x0101010101010101U;
  constexpr std::uint64_t kHighBits = kOnes * 0x80U;
  const std::uint64_t delimiters = kOnes * static_cast<unsigned char>(delimiter);
  for (;; text += sizeof(std::uint64_t)) {
    std::uint64_t word = 0;
    std::memcpy(&word, text, sizeof(word));
    // Subtracting n from a byte that is less than n sets its highest bit. Equal bytes are found by testing whether
    // their XOR is less than 1. Borrows corrupt only the bytes after the first match.
    const std::uint64_t is_delimiter = (word ^ delimiters) - kOnes;
    const std::uint64_t is_quote = (word ^ (kOnes * '"')) - kOnes;
    const std::uint64_t is_delete = (word ^ (kOnes * 0x7fU)) - kOnes;
    const std::uint64_t is_control = word - kOnes * 0x20U;
    const std::uint64_t found = (word | is_delimiter | is_quote | is_delete | is_control) & kHighBits;
    if (found != 0) return text + (static_cast<unsigned>(std::countr_zero(found)) >> 3U);
  }
}

}  // namespace concerto::data
