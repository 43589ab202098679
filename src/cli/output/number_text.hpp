// Fast number formatting for top-N lists, which can contain billions of numbers.
#pragma once

#include <array>
#include <charconv>
#include <cmath>
#include <cstddef>
#include <cstdint>
#include <string>

namespace concerto {

template <class Number, class... Format>
void append_number(std::string& text, Number number, Format... format) {
  std::array<char, 24> digits{};
  const char* const end = std::to_chars(digits.begin(), digits.end(), number, format...).ptr;
  text.append(digits.data(), static_cast<std::size_t>(end - digits.data()));
}

/// Appends `score` as printf would with "%g". Falls back to the slower `std::to_chars` for very small or large numbers
/// and for near ties in rounding.
inline void append_score(double score, std::string& text) {
  const auto append_slowly = [&] { append_number(text, score, std::chars_format::general, 6); };
  double scaled = std::fabs(score);
  if (!(scaled >= 1e-4 && scaled < 1e5)) return append_slowly();
  int decimals = 0;
  for (; scaled < 1e5; ++decimals) scaled *= 10.0;
  auto digits = static_cast<std::uint32_t>(std::lrint(scaled));
  if (std::fabs(scaled - digits) > 0.499999) return append_slowly();
  for (; decimals > 0 && digits % 10 == 0; --decimals) digits /= 10;
  std::array<char, 16> characters{};
  std::size_t first = characters.size();
  for (; digits > 0 || decimals >= 0; digits /= 10) {
    characters[--first] = static_cast<char>('0' + digits % 10);
    if (--decimals == 0) characters[--first] = '.';
  }
  if (score < 0.0) characters[--first] = '-';
  text.append(&characters[first], characters.size() - first);
}

}  // namespace concerto
