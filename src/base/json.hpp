// The type of JSON values, and its conversions from and to text. json_text.hpp has what needs no such value.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include <nlohmann/json.hpp>

/// An empty optional is null.
template <class Value>
struct nlohmann::adl_serializer<std::optional<Value>> {
  static void to_json(auto& json, const std::optional<Value>& value) {
    if (value) json = *value;
  }
  // Clang does not find get<Value>() for a nested struct that has default member initializers.
  static void from_json(const auto& json, std::optional<Value>& value) {
    value = Value{};
    json.get_to(*value);
  }
};

namespace concerto {

using Json = nlohmann::ordered_json;

/// Parses text that was stored or received. Throws Error{kCorrupt} at `where` if it is not JSON, or nests too deeply.
[[nodiscard]] Json parse_stored_json(std::string_view text, std::string_view where);

/// Returns `json` on one line. Invalid UTF-8 is replaced.
[[nodiscard]] std::string json_line(const Json& json);

/// Returns an object with the dotted name, such as "model.rank", of each value in the nested objects of `json`.
[[nodiscard]] Json flattened(const Json& json);

/// Returns the JSON pointer of a dotted name.
[[nodiscard]] Json::json_pointer pointer_to(std::string_view name);

}  // namespace concerto
