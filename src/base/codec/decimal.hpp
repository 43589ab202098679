// Parses a text that consists of exactly one number.
#pragma once

#include <charconv>
#include <optional>
#include <string_view>

namespace concerto {

/// Returns nothing unless std::from_chars accepts all of `text`, and the number fits into the type.
template <class Number>
[[nodiscard]] std::optional<Number> parse_exactly(std::string_view text) noexcept {
  Number number{};
  const auto [end, status] = std::from_chars(text.data(), text.data() + text.size(), number);
  return status == std::errc{} && end == text.data() + text.size() ? std::optional(number) : std::nullopt;
}

}  // namespace concerto
