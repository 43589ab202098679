// The end of a field of text, eight characters at a time, as numbers are read in parse_number.hpp.
#pragma once

#include <bit>
#include <cstdint>
#include <cstring>
#include <string_view>

#include "data/text/parse_number.hpp"

namespace concerto::data {

/// The first character from `text` on that is `delimiter`, a double quote, a control character or no ASCII. There must
/// be one, and kReadAhead readable bytes behind it.
[[nodiscard]] inline const char* end_of_plain(const char* text, char delimiter) noexcept {
  constexpr std::uint64_t kOnes = 0x0101010101010101U;
  constexpr std::uint64_t kHighBits = kOnes * 0x80U;
  const std::uint64_t delimiters = kOnes * static_cast<unsigned char>(delimiter);
  for (;; text += sizeof(std::uint64_t)) {
    std::uint64_t word = 0;
    std::memcpy(&word, text, sizeof(word));
    // A byte below n gets its highest bit when n is taken off; where two words are equal, their difference is below 1.
    // Borrows spoil only bytes behind the first one found.
    const std::uint64_t is_delimiter = (word ^ delimiters) - kOnes;
    const std::uint64_t is_quote = (word ^ (kOnes * '"')) - kOnes;
    const std::uint64_t is_delete = (word ^ (kOnes * 0x7fU)) - kOnes;
    const std::uint64_t is_control = word - kOnes * 0x20U;
    const std::uint64_t found = (word | is_delimiter | is_quote | is_delete | is_control) & kHighBits;
    if (found != 0) return text + (static_cast<unsigned>(std::countr_zero(found)) >> 3U);
  }
}

}  // namespace concerto::data
