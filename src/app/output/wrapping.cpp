// Wraps text by filling each line greedily.
#include "app/output/wrapping.hpp"

#include <algorithm>

namespace concerto {

std::string wrap_text(std::string_view text, std::size_t width, std::string_view line_break) {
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
