// Describes the values of each kind of key.
#include "config/key_reference.hpp"

#include <variant>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "config/keys.hpp"

namespace concerto::config {
namespace {

struct ValueDescriber {
  std::string operator()(const TextKey&) const { return "string"; }
  std::string operator()(const ColumnKey&) const { return "string or integer"; }
  std::string operator()(const IntervalKey&) const { return "integer or duration"; }
  std::string operator()(const WordKey& key) const { return fmt::format(R"("{}")", fmt::join(key.words, R"(" | ")")); }
  std::string operator()(const MetricKey&) const { return "string"; }
  std::string operator()(const MetricListKey&) const { return "list of strings"; }
  std::string operator()(const ConditionListKey&) const { return "list of strings"; }
  std::string operator()(const RoleListKey&) const { return "list of strings"; }
  std::string operator()(const FlagKey&) const { return "boolean"; }
  std::string operator()(const CountKey& key) const {
    return fmt::format("integer from {} to {}{}", key.lowest, key.highest,
                       key.word.empty() ? std::string() : fmt::format(R"( or "{}")", key.word));
  }
  std::string operator()(const LongCountKey&) const { return "non-negative integer"; }
  std::string operator()(const RealKey& key) const { return std::string(key.range.text); }
  std::string operator()(const OptionalRealKey& key) const { return std::string(key.range.text); }
  std::string operator()(const FileOrShareKey& key) const { return fmt::format("string, or {}", key.range.text); }
  std::string operator()(const PhaseListKey&) const { return "list of tables"; }
};

}  // namespace

std::vector<KeyDescription> describe_keys() {
  std::vector<KeyDescription> descriptions;
  for (const ConfigKey& key : config_keys()) {
    std::string values = std::visit(ValueDescriber{}, find_rule(key.name)->kind);
    if (values.starts_with("a ")) values.erase(0, 2);
    if (!key.default_text.empty()) values += "; default " + key.default_text;
    descriptions.push_back({documented_name(key.name), std::move(values), key.help});
  }
  return descriptions;
}

}  // namespace concerto::config
