// One overload a kind of key, for reading and for printing.
#include "config/values.hpp"

#include <algorithm>
#include <charconv>
#include <cmath>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "config/parsing/condition.hpp"
#include "config/parsing/gpu_name.hpp"
#include "config/parsing/period.hpp"
#include "config/parsing/snapshot_interval.hpp"
#include "config/suggestions.hpp"
#include "config/text.hpp"
#include "data/features/column_roles.hpp"
#include "train/metrics/metrics.hpp"

namespace concerto::config {
namespace {

/// "64" as "64", 65536 as "65,536".
std::string grouped(std::uint64_t number) {
  std::string text = fmt::format("{}", number);
  for (std::size_t place = text.size(); place > 3; place -= 3) text.insert(place - 3, ",");
  return text;
}

constexpr std::uint64_t kMostColumns = 1'000'000;

class Reader {
 public:
  Reader(const KeyRule& rule, const Entry& entry, Config& config) : rule_(rule), entry_(entry), config_(config) {}

  void operator()(const TextKey& key) const { key.at(config_) = text("a string"); }

  void operator()(const ColumnKey& key) const {
    if (std::holds_alternative<std::int64_t>(entry_.value)) {
      key.at(config_) = fmt::format("{}", count(1, kMostColumns));
    } else {
      key.at(config_) = text("a column name, or a column number starting at 1");
    }
  }

  void operator()(const IntervalKey& key) const {
    const auto* epochs = std::get_if<std::int64_t>(&entry_.value);
    key.at(config_) =
        epochs != nullptr ? std::to_string(*epochs) : text("a number of epochs or a duration such as \"60s\"");
    check([&] { (void)parse_snapshot_interval(key.at(config_)); });
  }

  void operator()(const WordKey& key) const {
    const std::string& word = text("a string");
    for (const std::string_view known : key.words) {
      if (word == known || (known == "cuda" && parse_gpu_index(word))) {
        key.at(config_) = word;
        return;
      }
    }
    if (word.starts_with("cuda:") && entry_.name == "compute.backend") {
      fail(
          fmt::format(R"({} does not name a GPU; give its number, as in "cuda:0")", format_config_value(entry_.value)));
    }
    fail(fmt::format("{} is not one of {}{}", format_config_value(entry_.value), fmt::join(key.words, ", "),
                     value_hint(entry_.name, word, key.words)));
  }

  void operator()(const MetricKey& key) const {
    const std::string& name = text("a metric name");
    check([&] { (void)parse_metric(name); });
    key.at(config_) = name;
  }

  void operator()(const MetricListKey& key) const {
    std::vector<std::string> metrics = texts("a list of metrics, such as [\"rmse\"]");
    for (const std::string& name : metrics) check([&] { (void)parse_metric(name); });
    key.at(config_) = std::move(metrics);
  }

  void operator()(const ConditionListKey& key) const {
    std::vector<std::string> conditions = texts("a list of conditions, such as [\"rmse < popularity\"]");
    for (const std::string& condition : conditions) check([&] { (void)parse_condition(condition); });
    key.at(config_) = std::move(conditions);
  }

  void operator()(const RoleListKey& key) const {
    std::vector<std::string> roles = texts(R"(a list of roles, such as ["year=number", "title=ignore"])");
    check([&] { (void)parse_column_roles(roles); });
    key.at(config_) = std::move(roles);
  }

  void operator()(const FlagKey& key) const {
    const bool* flag = std::get_if<bool>(&entry_.value);
    if (flag == nullptr) wrong_type("true or false");
    key.at(config_) = *flag;
  }

  void operator()(const CountKey& key) const {
    const std::string* word = std::get_if<std::string>(&entry_.value);
    if (word != nullptr && !key.word.empty()) {
      if (*word != key.word) fail(fmt::format("must be an integer or \"{}\"", key.word));
      key.at(config_) = key.highest;
      return;
    }
    key.at(config_) = static_cast<std::uint32_t>(count(key.lowest, key.highest));
  }
  void operator()(const LongCountKey& key) const { key.at(config_) = count(0, key.highest); }
  void operator()(const RealKey& key) const { key.at(config_) = real(key.range, "a number"); }
  void operator()(const OptionalRealKey& key) const { key.at(config_) = real(key.range, "a number"); }

  void operator()(const FileOrShareKey& key) const {
    if (key.file != nullptr) key.file(config_).clear();
    key.period(config_).clear();
    key.share(config_) = 0.0;
    const std::string* word = std::get_if<std::string>(&entry_.value);
    const bool may_be_file = word != nullptr && key.file != nullptr;
    std::error_code ignored;
    if (word != nullptr && parse_period(*word) && !(may_be_file && std::filesystem::exists(*word, ignored))) {
      key.period(config_) = *word;
    } else if (may_be_file) {
      key.file(config_) = *word;
    } else if (const auto* days = std::get_if<std::int64_t>(&entry_.value); days != nullptr && *days > 1) {
      fail(fmt::format("must be {0}, not {1}; for the last {1} days, write {1}d", key.range.text, *days));
    } else {
      key.share(config_) =
          real(key.range, fmt::format("{}a fraction, a duration such as 14d or a date such as 2024-03-01",
                                      key.file != nullptr ? "a file name, " : ""));
    }
  }

  void operator()(const PhaseListKey& key) const {
    constexpr std::string_view kWanted =
        "a list of tables, such as [{from_seconds = 5, slow_ranks = 1, slow_factor = 3}]";
    const List* list = std::get_if<List>(&entry_.value);
    if (list == nullptr) wrong_type(kWanted);
    auto& phases = key.at(config_);
    phases.clear();
    for (const Scalar& element : *list) {
      const Record* record = std::get_if<Record>(&element);
      if (record == nullptr) fail(fmt::format("must be {}, but one element is not a table", kWanted));
      const double before = phases.empty() ? -1.0 : phases.back().from_seconds;
      phases.push_back({.from_seconds = before});
      for (const auto& [name, value] : *record) read_of_phase(phases.size(), name, value);
      if (phases.back().from_seconds > before) continue;
      fail(fmt::format("needs from_seconds in phase {}, and it must be later than in the previous phase",
                       phases.size()));
    }
  }

 private:
  void read_of_phase(std::size_t number, const std::string& name, const PlainValue& value) const {
    const auto rules = phase_rules();
    const auto rule = std::ranges::find(rules, name, &KeyRule::name);
    if (rule == rules.end()) {
      std::vector<std::string_view> names;
      for (const KeyRule& known : rules) names.push_back(known.name);
      fail(fmt::format("has the unknown key {} in phase {}; the keys of a phase are {}", name, number,
                       fmt::join(names, ", ")));
    }
    const std::string called = fmt::format("{}: {} of phase {}", rule_.name, name, number);
    assign({called, rule->kind, {}}, {name, widen_value<Value>(value), entry_.where}, config_);
  }

  [[noreturn]] void fail(const std::string& problem) const {
    throw Error(ErrorCode::kBadInput, fmt::format("{} {}", documented_name(rule_.name), problem), entry_.where);
  }

  [[noreturn]] void wrong_type(std::string_view wanted) const {
    const std::string value = format_config_value(entry_.value);
    fail(fmt::format("must be {}, not {}{}", wanted, type_name(entry_.value),
                     value.empty() ? std::string() : fmt::format(" ({})", value)));
  }

  [[nodiscard]] const std::string& text(std::string_view wanted) const {
    const std::string* found = std::get_if<std::string>(&entry_.value);
    if (found == nullptr) wrong_type(wanted);
    if (found->find('\0') != std::string::npos) fail("contains a NUL character");
    return *found;
  }

  [[nodiscard]] std::vector<std::string> texts(std::string_view wanted) const {
    const List* list = std::get_if<List>(&entry_.value);
    if (list == nullptr) wrong_type(wanted);
    std::vector<std::string> found;
    for (const Scalar& element : *list) {
      const std::string* one = std::get_if<std::string>(&element);
      if (one == nullptr) fail(fmt::format("must be {}, but one element is not a string", wanted));
      found.push_back(*one);
    }
    return found;
  }

  /// What `parse` throws, as an error of this key.
  template <class Parse>
  void check(const Parse& parse) const {
    try {
      parse();
    } catch (const Error& error) {
      fail(fmt::format("is invalid: {}", one_line(error.what())));
    }
  }

  [[nodiscard]] std::uint64_t count(std::uint64_t lowest, std::uint64_t highest) const {
    const std::int64_t* number = std::get_if<std::int64_t>(&entry_.value);
    if (number == nullptr) wrong_type("an integer");
    if (*number < 0 || static_cast<std::uint64_t>(*number) < lowest || static_cast<std::uint64_t>(*number) > highest) {
      fail(fmt::format("must be from {} to {}, not {}", lowest, grouped(highest), *number));
    }
    return static_cast<std::uint64_t>(*number);
  }

  [[nodiscard]] double real(const Range& range, std::string_view wanted) const {
    double number = 0.0;
    if (const auto* whole = std::get_if<std::int64_t>(&entry_.value)) {
      number = static_cast<double>(*whole);
    } else if (const auto* real = std::get_if<double>(&entry_.value)) {
      number = *real;
    } else {
      wrong_type(wanted);
    }
    const bool above = range.lowest_open ? number > range.lowest : number >= range.lowest;
    const bool below = range.highest_open ? number < range.highest : number <= range.highest;
    if (!(above && below)) fail(fmt::format("must be {}, not {}", range.text, format_config_value(entry_.value)));
    return number;
  }

  const KeyRule& rule_;
  const Entry& entry_;
  Config& config_;
};

class Getter {
 public:
  explicit Getter(Config& config) : config_(config) {}

  std::optional<Value> operator()(const TextKey& key) const { return text(key.at(config_)); }
  std::optional<Value> operator()(const ColumnKey& key) const { return text(key.at(config_)); }
  std::optional<Value> operator()(const IntervalKey& key) const {
    const std::string& every = key.at(config_);
    std::int64_t epochs = 0;
    (void)std::from_chars(every.data(), every.data() + every.size(), epochs);
    return std::to_string(epochs) == every ? std::optional<Value>(epochs) : text(every);
  }
  std::optional<Value> operator()(const WordKey& key) const { return text(key.at(config_)); }
  std::optional<Value> operator()(const MetricKey& key) const { return text(key.at(config_)); }
  std::optional<Value> operator()(const MetricListKey& key) const { return texts(key.at(config_)); }
  std::optional<Value> operator()(const ConditionListKey& key) const { return texts(key.at(config_)); }
  std::optional<Value> operator()(const RoleListKey& key) const { return texts(key.at(config_)); }
  std::optional<Value> operator()(const FlagKey& key) const { return key.at(config_); }
  std::optional<Value> operator()(const CountKey& key) const { return std::int64_t{key.at(config_)}; }
  std::optional<Value> operator()(const LongCountKey& key) const {
    return static_cast<std::int64_t>(key.at(config_));  // at most TOML's highest, by the rules
  }
  std::optional<Value> operator()(const RealKey& key) const { return real(key.at(config_)); }
  std::optional<Value> operator()(const OptionalRealKey& key) const {
    const std::optional<double>& number = key.at(config_);
    return number ? real(*number) : std::nullopt;
  }
  std::optional<Value> operator()(const FileOrShareKey& key) const {
    if (!key.period(config_).empty()) return text(key.period(config_));
    if (key.file != nullptr && !key.file(config_).empty()) return text(key.file(config_));
    return key.share(config_) != 0.0 ? real(key.share(config_)) : std::nullopt;
  }
  std::optional<Value> operator()(const PhaseListKey& key) const {
    List list;
    for (const EmulationConfig::Phase& phase : key.at(config_)) {
      Record record{{"from_seconds", phase.from_seconds},
                    {"slow_ranks", std::int64_t{phase.slow_ranks}},
                    {"slow_factor", phase.slow_factor},
                    {"slow_share", phase.slow_share}};
      if (phase.first_slow_rank) record.emplace_back("first_slow_rank", std::int64_t{*phase.first_slow_rank});
      list.emplace_back(std::move(record));
    }
    return list.empty() ? std::nullopt : std::optional<Value>(std::move(list));
  }

 private:
  static std::optional<Value> text(const std::string& value) {
    return value.empty() ? std::nullopt : std::optional<Value>(value);
  }
  static std::optional<Value> texts(const std::vector<std::string>& elements) {
    return elements.empty() ? std::nullopt : std::optional<Value>(List(elements.begin(), elements.end()));
  }
  static std::optional<Value> real(double number) {
    return std::isfinite(number) ? std::optional<Value>(number) : std::nullopt;
  }

  Config& config_;
};

enum class Syntax : std::uint8_t { kToml, kJson };

std::string element_literal(const Scalar& element, Syntax syntax) {
  const Record* record = std::get_if<Record>(&element);
  if (record == nullptr) return string_literal(std::get<std::string>(element));
  std::vector<std::string> members;
  for (const auto& [name, number] : *record) {
    members.push_back((syntax == Syntax::kJson ? string_literal(name) + ": " : name + " = ") +
                      format_config_value(widen_value<Value>(number)));
  }
  return fmt::format("{{{}}}", fmt::join(members, ", "));
}

/// A value that a key has, whole. Numbers and texts look the same in TOML and JSON.
std::string literal(const Value& value, Syntax syntax) {
  if (const auto* text = std::get_if<std::string>(&value)) return string_literal(*text);
  const List* list = std::get_if<List>(&value);
  if (list == nullptr) return format_config_value(value);
  std::string elements;
  for (const Scalar& element : *list) {
    elements += (elements.empty() ? "" : ", ") + element_literal(element, syntax);
  }
  return fmt::format("[{}]", elements);
}

}  // namespace

void assign(const KeyRule& rule, const Entry& entry, Config& config) {
  std::visit(Reader(rule, entry, config), rule.kind);
}

std::optional<Value> value_of(const KeyRule& rule, const Config& config) {
  Config copy = config;  // the rules' accessors give references to change
  return std::visit(Getter(copy), rule.kind);
}

std::string toml_text(const KeyRule& rule, const Config& config) {
  const std::optional<Value> value = value_of(rule, config);
  return value ? literal(*value, Syntax::kToml) : std::string();
}

std::string json_text(const KeyRule& rule, const Config& config) {
  const std::optional<Value> value = value_of(rule, config);
  return value ? literal(*value, Syntax::kJson) : "null";
}

}  // namespace concerto::config
