// Quoting for the shell commands that messages suggest.
#pragma once

#include <algorithm>
#include <string>
#include <string_view>

namespace concerto {

/// Returns `text` as one word of a shell command, in quotes only if it needs them.
[[nodiscard]] inline std::string shell_quote(const std::string& text) {
  const auto is_plain = [](char character) {
    return (character >= 'a' && character <= 'z') || (character >= 'A' && character <= 'Z') ||
           (character >= '0' && character <= '9') || std::string_view("/._-+=,@%").contains(character);
  };
  if (!text.empty() && std::ranges::all_of(text, is_plain)) return text;
  std::string word = "'";
  for (const char character : text) word += character == '\'' ? std::string("'\\''") : std::string(1, character);
  return word + "'";
}

/// Returns a path as one word of a shell command, with "./" prepended if it would otherwise look like an option.
[[nodiscard]] inline std::string shell_quote_path(const std::string& path) {
  return shell_quote(path.starts_with('-') ? "./" + path : path);
}

}  // namespace concerto
