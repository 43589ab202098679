// Looks up values in JSON text by a pointer such as "/final/metrics/rmse".
#pragma once

#include <optional>
#include <string>

#include "base/json.hpp"

namespace concerto {

/// Returns the value at `pointer`, or null if there is none.
inline Json json_at(const std::string& text, const std::string& pointer) {
  const Json json = Json::parse(text, nullptr, false);
  const Json::json_pointer place(pointer);
  return json.contains(place) ? json.at(place) : Json();
}

inline std::optional<double> json_number(const std::string& text, const std::string& pointer) {
  const Json value = json_at(text, pointer);
  return value.is_number() ? std::optional(value.get<double>()) : std::nullopt;
}

inline std::optional<std::string> json_string_at(const std::string& text, const std::string& pointer) {
  const Json value = json_at(text, pointer);
  return value.is_string() ? std::optional(value.get<std::string>()) : std::nullopt;
}

}  // namespace concerto
