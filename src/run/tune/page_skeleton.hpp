// Declares the embedded text of page/index.html. cmake/embed.cmake generates the definition.
#pragma once

#include <string_view>

namespace concerto::tune {

/// Returns the HTML template, in which "{{data}}" marks the place for the JSON data.
[[nodiscard]] std::string_view page_skeleton();

}  // namespace concerto::tune
