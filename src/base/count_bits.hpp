// Counts the set bits of a word.
#pragma once

#include <cstdint>

namespace concerto {

/// Works like `std::popcount`, which calls a library unless the program is compiled for newer processors only.
[[nodiscard]] constexpr std::uint32_t count_bits(std::uint64_t bits) noexcept {
  bits -= bits >> 1U & 0x5555555555555555U;
  bits = (bits & 0x3333333333333333U) + (bits >> 2U & 0x3333333333333333U);
  return static_cast<std::uint32_t>(((bits + (bits >> 4U)) & 0x0f0f0f0f0f0f0f0fU) * 0x0101010101010101U >> 56U);
}

}  // namespace concerto
