// Splits a text at a separator.
#pragma once

#include <string_view>
#include <vector>

namespace concerto {

/// Returns views of the parts of `text`, including empty ones. An empty text has one empty part.
[[nodiscard]] inline std::vector<std::string_view> split_at(std::string_view text, char separator) {
  std::vector<std::string_view> parts;
  for (std::size_t end = 0; end != std::string_view::npos; text.remove_prefix(end + 1)) {
    end = text.find(separator);
    parts.push_back(text.substr(0, end));
  }
  return parts;
}

}  // namespace concerto
