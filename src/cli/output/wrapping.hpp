// Line breaks for help texts.
#pragma once

#include <algorithm>
#include <cstddef>
#include <string>
#include <string_view>

namespace concerto {

/// Breaks `text` at spaces into lines of at most `width` characters, and joins them with `line_break`. A word that is
/// longer than that gets a line of its own.
[[nodiscard]] inline std::string wrap_text(std::string_view text, std::size_t width,
                                           std::string_view line_break = "\n") {
  std::string lines;
  while (text.size() > width) {
    const std::size_t end = text.rfind(' ', std::max(width, text.find(' ')));
    if (end == std::string_view::npos) break;
    lines.append(text.substr(0, end)).append(line_break);
    text.remove_prefix(end + 1);
  }
  return lines.append(text);
}

}  // namespace concerto
