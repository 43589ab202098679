// Parses the query string and the body of a request into JSON, and reads their fields. Invalid input throws Refusal.
#pragma once

#include <nlohmann/json.hpp>

#include "serve/views/query.hpp"

namespace concerto::serve {

using Json = nlohmann::json;
using Names = std::vector<std::string_view>;

[[nodiscard]] Refusal invalid_request(const std::string& message);
/// Quotes the first 80 bytes of a client's text for an error message.
[[nodiscard]] std::string quote_for_error(std::string_view text);
/// Decodes the percent escapes of a URL, and replaces each plus sign by `plus`.
[[nodiscard]] std::string percent_decoded(std::string_view text, char plus = ' ');
[[nodiscard]] Json parse_query_string(std::string_view parameters);
/// Parses the body as a JSON object. A top-level array is wrapped in an object, under the name `batch`.
[[nodiscard]] Json parse_json_body(std::string_view body, const char* batch = "batch");
void require_shallow_json(std::string_view body);
/// Returns a member of the object, or nullptr if it is missing or JSON null.
[[nodiscard]] const Json* find_json_member(const Json& object, const char* name);
void require_known_members(const Json& object, const Names& names);
[[nodiscard]] std::string parse_json_id(const Json& json, const char* name);
/// Builds an event from the members "item", "type", "value" and "time".
[[nodiscard]] StoredEvent parse_json_event(const Json& object);

}  // namespace concerto::serve
