// Gives access to the files of the folder page/, which are embedded in the executable.
#pragma once

#include <string_view>

namespace concerto::serve {

/// Returns the OpenAPI 3 description of the HTTP API.
[[nodiscard]] std::string_view api_description();
/// Returns the HTML page that documents the API and lets a user try each request.
[[nodiscard]] std::string_view api_page();
/// Returns the HTML page for exploring the model interactively.
[[nodiscard]] std::string_view model_page();

}  // namespace concerto::serve
