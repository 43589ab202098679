// The HTML template of the results page of `concerto bench`, without data. cmake/embed.cmake generates the definition.
#pragma once

#include <string_view>

namespace concerto::bench {

[[nodiscard]] std::string_view page_skeleton();

}  // namespace concerto::bench
