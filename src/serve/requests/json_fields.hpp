// Reads the URL and the body of a request as JSON. Every function throws Refusal for what is wrong.
#pragma once

#include <nlohmann/json.hpp>

#include "serve/views/query.hpp"

namespace concerto::serve {

using Json = nlohmann::json;
using Names = std::vector<std::string_view>;

[[nodiscard]] Refusal unfit(const std::string& message);
/// Quotes a client's text for a message.
[[nodiscard]] std::string shown(std::string_view text);
/// A plus sign becomes `plus`.
[[nodiscard]] std::string percent_decoded(std::string_view text, char plus = ' ');
[[nodiscard]] Json object_of_parameters(std::string_view parameters);
/// An array becomes the member `batch`.
[[nodiscard]] Json object_of_body(std::string_view body, const char* batch = "batch");
void require_shallow(std::string_view body);
/// Returns null for a member that is missing or null.
[[nodiscard]] const Json* member(const Json& object, const char* name);
void require_names(const Json& object, const Names& names);
[[nodiscard]] std::string id_of(const Json& json, const char* name);
/// Reads the members item, type, value and time.
[[nodiscard]] StoredEvent event_of(const Json& object);

}  // namespace concerto::serve
