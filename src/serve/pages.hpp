// The files of page/, which are in the program.
#pragma once

#include <string_view>

namespace concerto::serve {

/// OpenAPI 3.
[[nodiscard]] std::string_view api_description();
/// Shows that, and lets a person try each request.
[[nodiscard]] std::string_view api_page();
/// Lets a person explore the model.
[[nodiscard]] std::string_view model_page();

}  // namespace concerto::serve
