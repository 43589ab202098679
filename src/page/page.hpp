// Embeds JSON data in an HTML template. This folder also has the style sheet and the script that all pages share.
#pragma once

#include <string>
#include <string_view>

namespace concerto {

/// Replaces {{data}} in the template by `json`. The slot is inside a script element, so each "<" is escaped to keep the
/// JSON from closing that element.
[[nodiscard]] inline std::string page_with_data(std::string_view skeleton, std::string_view json) {
  constexpr std::string_view kSlot = "{{data}}";
  const std::size_t slot = skeleton.find(kSlot);
  std::string page(skeleton.substr(0, slot));
  for (const char letter : json) letter == '<' ? page += "\\u003c" : page += letter;
  return page.append(skeleton.substr(slot + kSlot.size()));
}

}  // namespace concerto
