// Reads, writes and compares values in JSON strings.
#include "load/json_text.hpp"

#include <nlohmann/json.hpp>

#include "concerto/base/error.hpp"

namespace concerto {
namespace {

using Json = nlohmann::ordered_json;

void collect_leaves(const Json& json, const std::string& name, std::vector<std::pair<std::string, std::string>>& out) {
  if (!json.is_object()) {
    out.emplace_back(name, json.is_string() ? json.get<std::string>() : json.dump());
    return;
  }
  const std::string prefix = name.empty() ? "" : name + ".";
  for (const auto& [key, value] : json.items()) collect_leaves(value, prefix + key, out);
}

void collect_changes(const Json& from, const Json& to, const std::string& name, std::vector<JsonChange>& out) {
  if (from == to) return;
  const auto is_leaf = [](const Json& json) { return !json.is_object() && !json.is_null(); };
  if (is_leaf(from) || is_leaf(to)) {
    out.push_back({name, from.dump(), to.dump()});
    return;
  }
  const std::string prefix = name.empty() ? "" : name + ".";
  const Json missing;
  for (const auto& [key, value] : from.items()) {
    collect_changes(value, to.contains(key) ? to.at(key) : missing, prefix + key, out);
  }
  for (const auto& [key, value] : to.items()) {
    if (!from.contains(key)) collect_changes(missing, value, prefix + key, out);
  }
}

/// Returns the value at `pointer`, or a JSON null if there is none.
Json json_at(const std::string& text, const std::string& pointer) {
  // Cache the last parsed document, because callers look up many settings of one model in a row.
  thread_local std::string parsed_text = "null";
  thread_local Json json;
  if (text != parsed_text) {
    json = Json::parse(text, nullptr, false);
    parsed_text = text;
  }
  const Json::json_pointer place(pointer);
  return json.contains(place) ? json.at(place) : Json(nullptr);
}

}  // namespace

std::string metrics_to_json(const MetricValues& values) {
  Json json = Json::object();
  for (const auto& [name, value] : values.values) json[name] = value;
  return json.dump();
}

std::string json_quote(const std::string& text) {
  return Json(text).dump(-1, ' ', false, Json::error_handler_t::replace);
}

std::optional<double> json_number(const std::string& text, const std::string& pointer) {
  const Json value = json_at(text, pointer);
  return value.is_number() ? std::optional(value.get<double>()) : std::nullopt;
}

std::optional<bool> json_flag(const std::string& text, const std::string& pointer) {
  const Json json = json_at(text, pointer);
  return json.is_boolean() ? std::optional(json.get<bool>()) : std::nullopt;
}

std::optional<std::string> json_string_at(const std::string& text, const std::string& pointer) {
  const Json value = json_at(text, pointer);
  return value.is_string() ? std::optional(value.get<std::string>()) : std::nullopt;
}

std::vector<std::pair<std::string, std::string>> json_leaves(const std::string& text, const std::string& where) {
  const Json json = Json::parse(text, nullptr, false);
  if (json.is_discarded()) throw Error(ErrorCode::kCorrupt, "invalid JSON", where);
  std::vector<std::pair<std::string, std::string>> leaves;
  collect_leaves(json, "", leaves);
  return leaves;
}

std::string with_json_string(const std::string& text, const std::string& pointer, const std::string& value) {
  Json json = Json::parse(json_object(text, ""));
  json[Json::json_pointer(pointer)] = value;
  return json.dump();
}

std::string json_object(const std::string& text, const std::string& pointer) {
  const Json value = json_at(text, pointer);
  return value.is_object() ? value.dump() : "{}";
}

std::vector<JsonChange> json_changes(const std::string& from, const std::string& to) {
  std::vector<JsonChange> changes;
  collect_changes(json_at(from, ""), json_at(to, ""), "", changes);
  return changes;
}

}  // namespace concerto
