// Files and overrides become a Config.
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "concerto/config/config.hpp"

#include "config/given.hpp"
#include "config/keys.hpp"
#include "config/toml/document.hpp"

namespace concerto {
namespace {

using config::BareWords;
using config::KeyRule;

template <class... Kinds>
bool is_any(const KeyRule& rule) {
  return (std::holds_alternative<Kinds>(rule.kind) || ...);
}

/// How a bare word of an override is read for this key.
BareWords bare_words_of(const KeyRule* rule) {
  if (rule == nullptr) return BareWords::kValue;
  if (is_any<config::MetricListKey, config::ConditionListKey>(*rule)) return BareWords::kList;
  const bool is_text =
      is_any<config::TextKey, config::ColumnKey, config::IntervalKey, config::WordKey, config::MetricKey>(*rule);
  return is_text ? BareWords::kText : BareWords::kValue;
}

void add_override(const std::string& text, config::Given& given) {
  const std::string name = config::override_name(text);
  if (config::is_reset(text)) {
    given.reset(name, config::override_place(text));
    return;
  }
  for (const config::Entry& entry : config::read_override(text, bare_words_of(config::find_rule(name)))) {
    given.add_with_table(entry);
  }
}

}  // namespace

Config parse_config(std::string_view text, std::string_view name, const std::vector<std::string>& overrides,
                    ConfigUse use) {
  config::Given given;
  for (const config::Entry& entry : config::read_document(text, name)) given.add(entry);
  for (const std::string& one : overrides) add_override(one, given);
  return given.config(use, name);
}

Config load_config(const std::filesystem::path& file, const std::vector<std::string>& overrides, ConfigUse use) {
  return parse_config(config::read_document_file(file, "configuration"), file.string(), overrides, use);
}

}  // namespace concerto
