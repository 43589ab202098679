// A Config from settings that are given one by one, and what follows from other keys.
#include "concerto/config/config.hpp"

#include <algorithm>
#include <optional>
#include <utility>
#include <variant>

#include "config/config_builder.hpp"
#include "config/keys.hpp"
#include "config/unset_keys.hpp"
#include "config/values.hpp"

namespace concerto {
namespace {

using config::KeyRule;

bool follows_from_data(std::string_view key) {
  const auto fitted = config::data_dependent_keys();
  return std::ranges::find(fitted, key) != fitted.end();
}

struct ToValue {
  config::Value operator()(const std::vector<std::string>& texts) const {
    return config::List(texts.begin(), texts.end());
  }
  template <class Scalar>
  config::Value operator()(const Scalar& scalar) const {
    return scalar;
  }
};

SettingValue setting_of(const config::Value& value) {
  if (const auto* list = std::get_if<config::List>(&value)) {
    std::vector<std::string> texts;
    for (const config::Scalar& text : *list) texts.push_back(std::get<std::string>(text));
    return texts;
  }
  if (const bool* flag = std::get_if<bool>(&value)) return *flag;
  if (const auto* number = std::get_if<std::int64_t>(&value)) return *number;
  if (const double* number = std::get_if<double>(&value)) return *number;
  return std::get<std::string>(value);
}

}  // namespace

Config make_config(const Settings& settings, ConfigUse use) {
  config::ConfigBuilder given;
  for (const auto& [key, value] : settings) {
    given.add_with_table({.name = key, .value = std::visit(ToValue{}, value), .where = {}});
  }
  return given.build(use, "settings");
}

config::ConfigBuilder::ConfigBuilder(const Config& config, const Config& defaults) {
  for (const KeyRule& rule : key_rules()) {
    if (rule.name.starts_with("data.split") && !config.data.split) continue;
    std::optional<Value> value = value_of(rule, config);
    const bool is_named = std::ranges::find(config.named, rule.name) != config.named.end();
    const bool differs =
        toml_text(rule, config) != toml_text(rule, rule.name == "model.objective" ? Config() : defaults);
    if (!value || !(is_named || differs)) continue;
    add_with_table({.name = std::string(rule.name), .value = std::move(*value), .where = {}});
  }
}

Config as_given(const Config& config, const Config& defaults) {
  config::ConfigBuilder given(config, defaults);
  given.add({.name = "model.objective", .value = config.model.objective, .where = {}});
  return given.build(ConfigUse::kAny, "config");
}

Settings config_to_settings(const Config& given) {
  const Config config = config::for_saving(given);
  Settings settings;
  for (const KeyRule& rule : config::key_rules()) {
    if (rule.name.starts_with("data.split") && !config.data.split) continue;
    if (std::holds_alternative<config::PhaseListKey>(rule.kind)) continue;  // settings have no tables
    const std::optional<config::Value> value = config::value_of(rule, config);
    const bool is_default = config::toml_text(rule, config) == config::toml_text(rule, Config{});
    if (!value || (is_default && !config::must_be_saved(rule.name, config))) continue;
    settings.emplace_back(rule.name, setting_of(*value));
  }
  return settings;
}

const std::vector<ConfigKey>& config_keys() {
  static const std::vector<ConfigKey> kKeys = [] {
    std::vector<ConfigKey> keys;
    for (const KeyRule& rule : config::key_rules()) {
      // No share is the default: the key is required there.
      const bool has_none = rule.name == "data.split.test" || follows_from_data(rule.name);
      keys.push_back({std::string(rule.name), has_none ? std::string() : config::toml_text(rule, Config{}),
                      std::string(rule.help)});
    }
    return keys;
  }();
  return kKeys;
}

}  // namespace concerto
