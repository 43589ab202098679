// Converts a `Config` from and to settings, TOML and JSON.
#include "concerto/config/config.hpp"

#include <algorithm>
#include <variant>

#include <fmt/format.h>

#include "config/checks.hpp"
#include "config/config_builder.hpp"
#include "config/values.hpp"
#include "events/address.hpp"
#include "keys/keys.hpp"

namespace concerto {
namespace {

using config::Key;

/// Returns the keys from which `config` can be made again. It omits those that have their fixed defaults.
std::vector<config::Entry> entries_to_save(Config config) {
  if (config.model.defaults.empty() && config.model.regularization) config.model.defaults = "fixed";
  std::vector<config::Entry> entries;
  for (const Key& key : config::keys_of(config)) {
    const Json value = value_of(key);
    if (!value.is_null() && (!config::has_default(key) || config::must_be_saved(key.name, config)))
      entries.push_back({std::string(key.name), value});
  }
  return entries;
}

SettingValue setting_of(const Json& value) {
  if (value.is_array()) return value.get<std::vector<std::string>>();
  if (value.is_boolean()) return value.get<bool>();
  if (value.is_number_integer()) return value.get<std::int64_t>();
  if (value.is_number()) return value.get<double>();
  return value.get<std::string>();
}

}  // namespace

Config make_config(const Settings& settings, ConfigUse use) {
  config::ConfigBuilder given;
  for (const auto& [key, value] : settings)
    given.add_with_table({key, std::visit([](const auto& one) { return Json(one); }, value)});
  return given.build(use, "settings");
}

Config as_given(const Config& config, const Config& defaults) {
  config::ConfigBuilder given(config, defaults);
  given.add({"model.objective", config.model.objective});
  return given.build(ConfigUse::kAny, "config");
}

Settings config_to_settings(const Config& given) {
  Settings settings;
  for (const config::Entry& entry : entries_to_save(given)) {
    if (entry.name != "emulation.phases") settings.emplace_back(entry.name, setting_of(entry.value));
  }
  return settings;
}

std::string config_to_toml(const Config& given) {
  const std::vector<config::Entry> entries = entries_to_save(given);
  std::string text;
  for (const std::string_view table : config::table_names()) {
    std::string members;
    for (const config::Entry& entry : entries) {
      if (config::table_of(entry.name) == table)
        members += fmt::format("{} = {}\n", entry.name.substr(table.size() + 1), config::toml_text(entry.value));
    }
    if (!members.empty()) text += fmt::format("{}[{}]\n{}", text.empty() ? "" : "\n", table, members);
  }
  return text;
}

std::string config_to_json(const Config& config) {
  Config resolved = resolve_defaults(config);
  if (resolved.model.defaults.empty()) resolved.model.defaults = "auto";
  resolved.data.event_store = public_address(resolved.data.event_store);
  Json json;
  for (const Key& key : config::keys_of(resolved)) json[pointer_to(config::stored_name(key.name))] = value_of(key);
  for (const char* name : {"split", "columns"}) {
    if (Json& table = json["data"][name]; std::ranges::all_of(table, &Json::is_null)) table = nullptr;
  }
  return json_line(json);
}

const std::vector<ConfigKey>& config_keys() {
  static const std::vector<ConfigKey> all_keys = [] {
    std::vector<ConfigKey> keys;
    for (const Key& key : config::default_keys())
      keys.push_back(
          {std::string(key.name), key.is_fitted ? "" : config::toml_text(value_of(key)), std::string(key.help)});
    return keys;
  }();
  return all_keys;
}

}  // namespace concerto
