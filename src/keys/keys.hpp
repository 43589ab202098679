// The table of configuration keys. A row has a key's name, its field in `Config`, the values that it takes, its help
// and its command-line option. Its default is that of the field. Parsing, printing, the options, the reference in the
// manual and the hints for misspelled keys are all made from this table.
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "concerto/config/config.hpp"

#include "base/json.hpp"

namespace concerto::config {

/// A range of finite numbers. `text` describes it in messages.
struct Range {
  double lowest;
  double highest;
  std::string_view text;
  bool excludes_lowest = false;
  bool excludes_highest = false;
};

inline constexpr double kLargest = std::numeric_limits<double>::max();
inline constexpr Range kShare{0.0, 1.0, "a number above 0 and below 1", true, true};
inline constexpr Range kNotNegative{0.0, kLargest, "a finite number of at least 0"};
inline constexpr Range kPositive{0.0, kLargest, "a finite number above 0", true};

enum class TextKind : std::uint8_t {
  kAny,
  kColumn,    ///< The name of a column, or its number counted from 1.
  kInterval,  ///< A number of epochs, or a duration.
  kMetric,
  kCondition,
  kRole,  ///< "COLUMN=ROLE" for a column of a feature file.
};

struct TextKey {
  std::string& field;
  TextKind kind = TextKind::kAny;
};

struct TextListKey {
  std::vector<std::string>& field;
  TextKind kind;
};

struct WordKey {
  std::string& field;
  std::vector<std::string_view> words;
};

struct FlagKey {
  bool& field;
};

/// An integer. The default of `highest` is the largest integer of TOML.
template <class Field>
struct CountKey {
  Field& field;
  std::uint64_t lowest = 0;
  std::uint64_t highest = std::numeric_limits<std::int64_t>::max();
  std::string_view word{};  ///< If it is not empty, it stands for `highest`.
};
template <class Field, class... Limits>
CountKey(Field&, Limits...) -> CountKey<Field>;

template <class Field>
struct RealKey {
  Field& field;
  Range range;
};
template <class Field>
RealKey(Field&, Range) -> RealKey<Field>;

/// A held-out set: a fraction of the interactions, a period, or a path unless `file` is null.
struct HeldOutKey {
  double& share;
  std::string& period;
  std::string* file = nullptr;
};

/// A list of tables, which have the keys of `phase_keys`.
struct PhaseListKey {
  std::vector<EmulationConfig::Phase>& field;
};

struct KeyOption {
  std::string_view name;  ///< Such as "--factors", or empty if the key has no option.
  std::string_view help;
  std::string_view value_name;  ///< Such as "FILE". It is empty if the option takes no value.
};

/// A key, bound to its field in one configuration.
struct Key {
  std::string_view name;
  std::variant<TextKey, TextListKey, WordKey, FlagKey, CountKey<std::uint32_t>, CountKey<std::uint64_t>,
               CountKey<std::optional<std::uint32_t>>, RealKey<double>, RealKey<std::optional<double>>, HeldOutKey,
               PhaseListKey>
      kind;
  std::string_view help{};
  KeyOption option{};
  bool is_fitted = false;  ///< Whether its default depends on the data. fit.hpp explains how.
};

/// Returns the keys of `config`. Those of data.split are included only if `config` has a split.
[[nodiscard]] std::vector<Key> keys_of(Config& config);
/// Returns the key with this name, which must exist. A key of data.split adds a split to `config`.
[[nodiscard]] Key key_of(Config& config, std::string_view name);
[[nodiscard]] std::vector<Key> phase_keys(EmulationConfig::Phase& phase);

/// Returns all keys, bound to a default configuration that must not be changed.
[[nodiscard]] const std::vector<Key>& default_keys();
/// Returns one of `default_keys`, or null.
[[nodiscard]] const Key* find_key(std::string_view name);
[[nodiscard]] std::vector<std::string_view> names_of(const std::vector<Key>& keys);
/// Returns the tables that hold keys: "data", "data.split", "model" and so on.
[[nodiscard]] const std::vector<std::string_view>& table_names();
[[nodiscard]] bool is_key_or_table(std::string_view name);
/// Returns the name of a key in stored configurations and in reports. For four keys, it is that of their field.
[[nodiscard]] std::string_view stored_name(std::string_view name);
/// Returns the part of a dotted name before its last dot, or an empty view.
[[nodiscard]] std::string_view table_of(std::string_view name);

/// Returns the value of a key, or null if it is absent: an empty text or list, or an unset number.
[[nodiscard]] Json value_of(const Key& key);
[[nodiscard]] bool has_default(const Key& key);
/// Does the opposite of `value_of`, without checking the range. Throws a Json::exception for a wrong type.
void set_value(const Key& key, const Json& value);

}  // namespace concerto::config
