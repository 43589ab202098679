// Parses, prints and flattens JSON values.
#include "base/json.hpp"

#include <algorithm>

#include "concerto/base/error.hpp"

#include "base/json_text.hpp"

namespace concerto {

Json parse_stored_json(std::string_view text, std::string_view where) {
  const auto bounded = [where](int depth, Json::parse_event_t, const Json&) {
    constexpr int kDeepest = 64;  // Printing is recursive.
    if (depth > kDeepest) throw Error(ErrorCode::kCorrupt, "JSON is nested too deeply", std::string(where));
    return true;
  };
  try {
    return Json::parse(text, bounded);
  } catch (const Json::exception&) {
    throw Error(ErrorCode::kCorrupt, "file is not valid JSON; it is truncated or corrupt", std::string(where));
  }
}

std::string json_line(const Json& json) {
  return json.dump(-1, ' ', false, Json::error_handler_t::replace);
}

Json flattened(const Json& json) {
  Json leaves = Json::object();
  for (const auto& [name, value] : json.items()) {
    if (!value.is_object()) {
      leaves[name] = value;
      continue;
    }
    const Json inner = flattened(value);
    const std::string prefix = name + ".";
    for (const auto& [rest, leaf] : inner.items()) leaves[prefix + rest] = leaf;
  }
  return leaves;
}

Json::json_pointer pointer_to(std::string_view name) {
  std::string path(name);
  std::ranges::replace(path, '.', '/');
  return Json::json_pointer("/" + path);
}

std::string json_quote(const std::string& text) {
  return json_line(text);
}

std::vector<std::pair<std::string, std::string>> json_leaves(const std::string& text, const std::string& where) {
  const Json values = flattened(parse_stored_json(text, where));
  std::vector<std::pair<std::string, std::string>> leaves;
  for (const auto& [name, value] : values.items())
    leaves.emplace_back(name, value.is_string() ? value.get<std::string>() : value.dump());
  return leaves;
}

}  // namespace concerto
