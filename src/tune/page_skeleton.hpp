// The text of page/index.html. cmake/embed.cmake generates the definition.
#pragma once

#include <string_view>

namespace concerto::tune {

/// "{{trials}}" stands where the trials belong, as JSON.
[[nodiscard]] std::string_view page_skeleton();

}  // namespace concerto::tune
