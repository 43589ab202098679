// Finds configuration keys by name (see keys.hpp).
#include <algorithm>
#include <vector>

#include "config/keys.hpp"

namespace concerto::config {

const KeyRule* find_rule(std::string_view name) {
  const auto found =
      std::find_if(key_rules().begin(), key_rules().end(), [&](const KeyRule& rule) { return rule.name == name; });
  return found == key_rules().end() ? nullptr : &*found;
}

std::span<const std::string_view> key_names() {
  static const std::vector<std::string_view> all_names = [] {
    std::vector<std::string_view> names;
    for (const KeyRule& rule : key_rules()) names.push_back(rule.name);
    return names;
  }();
  return all_names;
}

}  // namespace concerto::config
