// Puts data into an HTML page. This folder also has the style and the script that all pages share.
#pragma once

#include <string>
#include <string_view>

namespace concerto {

/// Replaces {{data}}, which is in a script element, so that no text in the JSON can end that element.
[[nodiscard]] inline std::string page_with_data(std::string_view skeleton, std::string_view json) {
  constexpr std::string_view kSlot = "{{data}}";
  const std::size_t slot = skeleton.find(kSlot);
  std::string page(skeleton.substr(0, slot));
  for (const char letter : json) letter == '<' ? page += "\\u003c" : page += letter;
  return page.append(skeleton.substr(slot + kSlot.size()));
}

}  // namespace concerto
