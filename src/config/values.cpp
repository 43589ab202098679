// Checks and formats the values of keys, with one overload for each kind of key.
#include "config/values.hpp"

#include <algorithm>
#include <filesystem>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "config/parsing/condition.hpp"
#include "config/parsing/gpu_name.hpp"
#include "config/parsing/period.hpp"
#include "config/parsing/snapshot_interval.hpp"
#include "config/suggestions.hpp"
#include "data/features/column_roles.hpp"
#include "train/metrics/metrics.hpp"

namespace concerto::config {
namespace {

/// Returns 65536 as "65,536".
std::string grouped(std::uint64_t number) {
  std::string text = std::to_string(number);
  for (std::size_t place = text.size(); place > 3; place -= 3) text.insert(place - 3, ",");
  return text;
}

std::string_view type_name(const Json& value) {
  if (value.is_boolean()) return "a boolean";
  if (value.is_number()) return value.is_number_integer() ? "an integer" : "a number";
  if (value.is_string()) return "a string";
  if (value.is_array()) return "a list";
  return value.is_object() ? "a table" : "a date or time";
}

struct KeyAssigner {
  const Entry& entry;

  void operator()(const TextKey& key) const {
    constexpr std::uint64_t kMostColumns = 1'000'000;
    const bool is_integer = entry.value.is_number_integer();
    if (key.kind == TextKind::kColumn) {
      key.field = is_integer ? std::to_string(entry.count(1, kMostColumns))
                             : entry.text("a column name, or a column number starting at 1");
    } else if (key.kind == TextKind::kInterval) {
      key.field = is_integer ? entry.value.dump() : entry.text(R"(a number of epochs or a duration such as "60s")");
    } else {
      key.field = entry.text(key.kind == TextKind::kMetric ? "a metric name" : "a string");
    }
    check(key.kind, {key.field});
  }

  void operator()(const TextListKey& key) const {
    key.field =
        entry.texts(key.kind == TextKind::kMetric ? R"(a list of metrics, such as ["rmse"])"
                    : key.kind == TextKind::kRole ? R"(a list of roles, such as ["year=number", "title=ignore"])"
                                                  : R"(a list of conditions, such as ["rmse < popularity"])");
    check(key.kind, key.field);
  }

  void operator()(const WordKey& key) const {
    const std::string& word = key.field = entry.text();
    if (std::ranges::count(key.words, word) > 0) return;
    const std::string shown = format_config_value(word);
    if (word.starts_with("cuda:") && entry.name == "compute.backend") {
      if (parse_gpu_index(word)) return;
      entry.fail(shown + R"( does not name a GPU; give its number, as in "cuda:0")");
    }
    entry.fail(fmt::format("{} is not one of {}{}", shown, fmt::join(key.words, ", "),
                           value_hint(entry.name, word, key.words)));
  }

  void operator()(const FlagKey& key) const {
    if (!entry.value.is_boolean()) entry.reject_type("true or false");
    entry.value.get_to(key.field);
  }

  template <class Field>
  void operator()(const CountKey<Field>& key) const {
    const bool is_word = entry.value.is_string() && !key.word.empty();
    if (is_word && entry.text() != key.word) entry.fail(fmt::format(R"(must be an integer or "{}")", key.word));
    key.field = static_cast<Field>(is_word ? key.highest : entry.count(key.lowest, key.highest));
  }

  template <class Field>
  void operator()(const RealKey<Field>& key) const {
    key.field = entry.real(key.range);
  }

  void operator()(const HeldOutKey& key) const {
    const std::string text = entry.value.is_string() ? entry.text() : "";
    const bool may_be_file = entry.value.is_string() && key.file != nullptr;
    std::error_code ignored;
    if (entry.value.is_string() && parse_period(text) && !(may_be_file && std::filesystem::exists(text, ignored))) {
      key.period = text;
    } else if (may_be_file) {
      *key.file = text;
    } else if (entry.value.is_number_integer() && entry.value > 1) {
      entry.fail(
          fmt::format("must be {0}, not {1}; for the last {1} days, write {1}d", kShare.text, entry.value.dump()));
    } else {
      key.share = entry.real(kShare, fmt::format("{}a fraction, a duration such as 14d or a date such as 2024-03-01",
                                                 key.file != nullptr ? "a file name, " : ""));
    }
  }

  void operator()(const PhaseListKey& key) const {
    constexpr std::string_view kWanted =
        "a list of tables, such as [{from_seconds = 5, slow_ranks = 1, slow_factor = 3}]";
    if (!entry.value.is_array()) entry.reject_type(kWanted);
    auto& phases = key.field;
    for (const Json& table : entry.value) {
      if (!table.is_object()) entry.fail(fmt::format("must be {}, but one element is not a table", kWanted));
      const double before = phases.empty() ? -1.0 : phases.back().from_seconds;
      phases.push_back({.from_seconds = before});
      const std::vector<Key> members = phase_keys(phases.back());
      for (const auto& [name, value] : table.items()) {
        const auto member = std::ranges::find(members, name, &Key::name);
        if (member == members.end()) {
          entry.fail(fmt::format("has the unknown key {} in phase {}; the keys of a phase are {}", name, phases.size(),
                                 fmt::join(names_of(members), ", ")));
        }
        assign(*member, {fmt::format("{}: {} of phase {}", entry.name, name, phases.size()), value, entry.where});
      }
      if (phases.back().from_seconds > before) continue;
      entry.fail(fmt::format("needs from_seconds in phase {}, and it must be later than in the previous phase",
                             phases.size()));
    }
  }

  /// Parses `texts`, and reports a failure as an error of this key.
  void check(TextKind kind, const std::vector<std::string>& texts) const try {
    if (kind == TextKind::kRole) (void)parse_column_roles(texts);
    for (const std::string& text : texts) {
      if (kind == TextKind::kInterval) (void)parse_snapshot_interval(text);
      if (kind == TextKind::kMetric) (void)parse_metric(text);
      if (kind == TextKind::kCondition) (void)parse_condition(text);
    }
  } catch (const Error& error) {
    entry.fail("is invalid: " + one_line(error.what()));
  }
};

struct ValueDescriber {
  std::string operator()(const TextKey& key) const {
    return key.kind == TextKind::kColumn     ? "string or integer"
           : key.kind == TextKind::kInterval ? "integer or duration"
                                             : "string";
  }
  std::string operator()(const TextListKey&) const { return "list of strings"; }
  std::string operator()(const WordKey& key) const { return fmt::format(R"("{}")", fmt::join(key.words, R"(" | ")")); }
  std::string operator()(const FlagKey&) const { return "boolean"; }
  std::string operator()(const CountKey<std::uint64_t>&) const { return "non-negative integer"; }
  template <class Field>
  std::string operator()(const CountKey<Field>& key) const {
    return fmt::format("integer from {} to {}{}", key.lowest, key.highest,
                       key.word.empty() ? "" : fmt::format(R"( or "{}")", key.word));
  }
  template <class Field>
  std::string operator()(const RealKey<Field>& key) const {
    return std::string(key.range.text.substr(2));  // Without "a ".
  }
  std::string operator()(const HeldOutKey&) const { return fmt::format("string, or {}", kShare.text); }
  std::string operator()(const PhaseListKey&) const { return "list of tables"; }
};

}  // namespace

void Entry::fail(const std::string& problem) const {
  throw Error(ErrorCode::kBadInput, name + " " + problem, where);
}

void Entry::reject_type(std::string_view wanted) const {
  const std::string shown = format_config_value(value);
  fail(fmt::format("must be {}, not {}{}", wanted, type_name(value), shown.empty() ? "" : " (" + shown + ")"));
}

std::string Entry::text(std::string_view wanted) const {
  if (!value.is_string()) reject_type(wanted);
  auto found = value.get<std::string>();
  if (found.contains('\0')) fail("contains a NUL character");
  return found;
}

std::vector<std::string> Entry::texts(std::string_view wanted) const {
  if (!value.is_array()) reject_type(wanted);
  if (!std::ranges::all_of(value, &Json::is_string))
    fail(fmt::format("must be {}, but one element is not a string", wanted));
  return value.get<std::vector<std::string>>();
}

std::uint64_t Entry::count(std::uint64_t lowest, std::uint64_t highest) const {
  if (!value.is_number_integer()) reject_type("an integer");
  const auto number = value.get<std::uint64_t>();  // A negative number wraps around, to beyond every limit.
  if (number < lowest || number > highest)
    fail(fmt::format("must be from {} to {}, not {}", lowest, grouped(highest), value.dump()));
  return number;
}

double Entry::real(const Range& range, std::string_view wanted) const {
  if (!value.is_number()) reject_type(wanted);
  const auto number = value.get<double>();
  const bool is_above = range.excludes_lowest ? number > range.lowest : number >= range.lowest;
  const bool is_below = range.excludes_highest ? number < range.highest : number <= range.highest;
  if (!is_above || !is_below) fail(fmt::format("must be {}, not {}", range.text, toml_text(value)));
  return number;
}

void assign(const Key& key, const Entry& entry) {
  std::visit(KeyAssigner{entry}, key.kind);
}

std::string describe_values(const Key& key) {
  return std::visit(ValueDescriber(), key.kind);
}

std::string toml_text(const Json& value) {
  if (value.is_null()) return {};
  if (value.is_number_float()) {
    const std::string text = fmt::format("{}", value.get<double>());
    return text.find_first_not_of("-0123456789") == std::string::npos ? text + ".0" : text;
  }
  if (value.is_primitive()) {
    std::string text = json_line(value);
    // Unlike JSON, TOML requires an escape for the character DEL.
    for (std::size_t at = 0; (at = text.find('\x7F', at)) != std::string::npos;) text.replace(at, 1, "\\u007F");
    return text;
  }
  std::vector<std::string> parts;
  for (const auto& [name, member] : value.items())
    parts.push_back((value.is_object() ? name + " = " : "") + toml_text(member));
  const std::string list = fmt::format("{}", fmt::join(parts, ", "));
  return value.is_object() ? "{" + list + "}" : "[" + list + "]";
}

std::string format_config_value(const Json& value) {
  constexpr std::size_t kMostBytes = 80;
  if (!value.is_string()) return value.is_structured() ? "" : toml_text(value);
  const auto text = value.get<std::string>();
  return toml_text(text.size() > kMostBytes ? text.substr(0, kMostBytes) + "..." : text);
}

std::string one_line(std::string_view text) {
  std::string line(text);
  std::ranges::replace_if(
      line, [](unsigned char c) { return c < 0x20 || c == 0x7F; }, '?');
  return line;
}

}  // namespace concerto::config
