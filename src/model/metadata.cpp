// Reads stored configurations, including those of earlier versions, and converts provenance and metrics.
#include "model/metadata.hpp"

#include <type_traits>

#include "concerto/base/error.hpp"

#include "keys/keys.hpp"

namespace concerto {

void to_json(Json& json, const Provenance::LogEnd& end) {
  json = {{"seconds", end.seconds}, {"last_week", end.last_week}};
  if (end.doubts > 0) json["doubts"] = end.doubts;
}

void from_json(const Json& json, Provenance::LogEnd& end) {
  json.at("seconds").get_to(end.seconds);
  json.at("last_week").get_to(end.last_week);
  end.doubts = json.value("doubts", 0U);
}

namespace {

void for_each_provenance_field(auto& provenance, const auto& visit) {
  visit("at", provenance.at);
  visit("version", provenance.version);
  visit("data", provenance.data);
  visit("data_bytes", provenance.data_bytes);
  visit("data_modified", provenance.data_modified);
  visit("users", provenance.users);
  visit("items", provenance.items);
  visit("entries", provenance.entries);
  visit("epochs", provenance.epochs);
  visit("trained_at", provenance.trained_at);
  visit("updates", provenance.updates);
  visit("merged_until", provenance.merged_until);
  visit("value_caps", provenance.value_caps);
  visit("sum_caps", provenance.sum_caps);
  visit("removed", provenance.removed);
  visit("event_positions", provenance.event_positions);
  visit("event_stamps", provenance.event_stamps);
  visit("skipped_events", provenance.skipped_events);
  visit("event_value_limit", provenance.event_value_limit);
  visit("log_end", provenance.log_end);
  visit("failed_run", provenance.failed_run);
}

}  // namespace

StoredConfig::StoredConfig(std::string_view text, std::string_view where) {
  Json json = parse_stored_json(text.empty() ? "{}" : text, where);
  if (!json.is_object()) throw Error(ErrorCode::kCorrupt, "the configuration must be an object", std::string(where));
  json_ = json_line(json);
  // These apply if the file is older than the key.
  config_.data.outliers.clear();
  config_.model.defaults = "fixed";
  const Json values = flattened(json);
  if (values.contains("data.split.by")) config_.data.split.emplace();
  for (const config::Key& key : config::keys_of(config_)) {
    try {
      if (const auto value = values.find(config::stored_name(key.name)); value != values.end() && !value->is_null())
        set_value(key, *value);
    } catch (const Json::exception&) {  // A later version may give a key another type.
    }
  }
  if (const auto digest = values.find("started_from.checksum"); digest != values.end() && digest->is_string())
    digest->get_to(started_from_);
}

Json provenance_json(const Provenance& provenance) {
  Json json = Json::object();
  for_each_provenance_field(provenance, [&json]<class Field>(const char* name, const Field& field) {
    if (field != Field()) json[name] = field;
  });
  for (const auto& [name, text] : provenance.other_fields) json.emplace(name, Json::parse(text));
  return json;
}

Provenance parse_provenance(Json json) {
  Provenance provenance;
  for_each_provenance_field(provenance, [&json]<class Field>(const char* name, Field& field) {
    if (!json.contains(name)) return;
    try {
      field = json[name].template get<Field>();
      json.erase(name);
    } catch (const Json::exception&) {  // It stays among the other fields.
    }
  });
  for (const auto& [name, value] : json.items()) provenance.other_fields.emplace_back(name, value.dump());
  return provenance;
}

Json metrics_json(const NamedMetrics& metrics) {
  Json json = Json::object();
  for (const auto& [name, value] : metrics) json[name] = value;
  return json;
}

}  // namespace concerto
