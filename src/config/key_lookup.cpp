// Finds configuration keys by name (see keys.hpp).
#include <algorithm>
#include <array>
#include <vector>

#include "config/keys.hpp"

namespace concerto::config {
namespace {

struct RenamedKey {
  std::string_view stored;
  std::string_view documented;
};

constexpr auto kRenamedKeys = std::to_array<RenamedKey>({{"output.snapshots", "output.checkpoints"},
                                                         {"output.snapshot_every", "output.checkpoint_every"},
                                                         {"output.snapshot_keep", "output.checkpoint_keep"},
                                                         {"output.versions", "output.factor_log"}});

}  // namespace

std::string_view stored_name(std::string_view name) {
  const auto* const found = std::ranges::find(kRenamedKeys, name, &RenamedKey::documented);
  return found == kRenamedKeys.end() ? name : found->stored;
}

std::string_view documented_name(std::string_view name) {
  const auto* const found = std::ranges::find(kRenamedKeys, name, &RenamedKey::stored);
  return found == kRenamedKeys.end() ? name : found->documented;
}

const KeyRule* find_rule(std::string_view name) {
  const auto found = std::ranges::find(key_rules(), stored_name(name), &KeyRule::name);
  return found == key_rules().end() ? nullptr : &*found;
}

std::span<const std::string_view> key_names() {
  static const std::vector<std::string_view> all_names = [] {
    std::vector<std::string_view> names;
    for (const KeyRule& rule : key_rules()) names.push_back(documented_name(rule.name));
    return names;
  }();
  return all_names;
}

}  // namespace concerto::config
