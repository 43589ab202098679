// Formats a `Config` as a TOML file that parses back to the same configuration.
#include <fmt/format.h>

#include "concerto/config/config.hpp"

#include "config/keys.hpp"
#include "config/unset_keys.hpp"
#include "config/values.hpp"

namespace concerto {

std::string config_to_toml(const Config& given) {
  const Config config = config::for_saving(given);
  std::string text;
  for (const std::string_view table : config::table_names()) {
    std::string members;
    for (const config::KeyRule& rule : config::key_rules()) {
      if (rule.name.substr(0, rule.name.rfind('.')) != table) continue;
      if (table == "data.split" && !config.data.split) continue;
      const std::string value = config::toml_text(rule, config);
      const bool has_other_default = (rule.name == "replication.level" && config.replication.control == "sentinel") ||
                                     config::must_be_saved(rule.name, config);
      if (value.empty() || (value == config::toml_text(rule, Config{}) && !has_other_default)) continue;
      members += fmt::format("{} = {}\n", rule.name.substr(table.size() + 1), value);
    }
    if (!members.empty()) text += fmt::format("{}[{}]\n{}", text.empty() ? "" : "\n", table, members);
  }
  return text;
}

}  // namespace concerto
