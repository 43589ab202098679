// The one table of configuration keys: name, kind, limits, place in Config, help. Parsing, defaults, JSON, the
// documentation and the hints for misspelt keys all come from it.
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "concerto/config/config.hpp"

namespace concerto::config {

/// Any text: a path.
struct TextKey {
  std::string& (*at)(Config&);
};
/// The name of a column, or its number counted from 1; held as text.
struct ColumnKey {
  std::string& (*at)(Config&);
};
/// A number of epochs or a length of time; held as text.
struct IntervalKey {
  std::string& (*at)(Config&);
};
/// One of a few words.
struct WordKey {
  std::string& (*at)(Config&);
  std::span<const std::string_view> words;
};
/// A metric's name; metrics.hpp knows which there are.
struct MetricKey {
  std::string& (*at)(Config&);
};
struct MetricListKey {
  std::vector<std::string>& (*at)(Config&);
};
/// Conditions as condition.hpp has them.
struct ConditionListKey {
  std::vector<std::string>& (*at)(Config&);
};
/// The roles of the columns of a feature file, each as "COLUMN=ROLE".
struct RoleListKey {
  std::vector<std::string>& (*at)(Config&);
};
struct FlagKey {
  bool& (*at)(Config&);
};
/// A whole number in [lowest, highest].
struct CountKey {
  std::uint32_t& (*at)(Config&);
  std::uint32_t lowest;
  std::uint32_t highest;
  std::string_view word{};  ///< that may stand for `highest`
};
struct LongCountKey {
  std::uint64_t& (*at)(Config&);
  std::uint64_t highest;
};
/// The numbers a key takes, always finite; `text` says it in messages.
struct Range {
  double lowest;
  double highest;
  bool lowest_open = false;
  bool highest_open = false;
  std::string_view text;
};

inline constexpr double kInfinity = std::numeric_limits<double>::infinity();
inline constexpr Range kShare{0.0, 1.0, true, true, "a number above 0 and below 1"};
inline constexpr Range kNotNegative{0.0, kInfinity, false, true, "a finite number of at least 0"};
inline constexpr Range kPositive{0.0, kInfinity, true, true, "a finite number above 0"};
inline constexpr Range kFinite{-kInfinity, kInfinity, true, true, "a finite number"};
inline constexpr Range kExponent{0.0, 10.0, false, false, "a number from 0 to 10"};
inline constexpr Range kAtLeastOne{1.0, kInfinity, false, true, "a finite number of at least 1"};
inline constexpr Range kShareOrAll{0.0, 1.0, true, false, "a number above 0 and at most 1"};
inline constexpr Range kUpToHalf{0.0, 0.5, false, false, "a fraction from 0 to 0.5"};
inline constexpr Range kTemperature{0.03, 2.0, false, false, "a number from 0.03 to 2"};
inline constexpr Range kBalance{0.1, 10.0, false, false, "a number from 0.1 to 10"};
inline constexpr Range kListWeight{0.0, 1000.0, false, false, "a number from 0 to 1000"};
inline constexpr Range kRecency{0.0, 3.0, false, false, "a number from 0 to 3"};
inline constexpr Range kUpToOne{0.0, 1.0, false, false, "a number from 0 to 1"};
inline constexpr Range kBelowOne{0.0, 1.0, false, true, "a number of at least 0 and below 1"};
struct RealKey {
  double& (*at)(Config&);
  Range range;
};
struct OptionalRealKey {
  std::optional<double>& (*at)(Config&);
  Range range;
};
/// A held-out set: a fraction of the interactions, a period (period.hpp), or a path unless `file` is null.
struct FileOrShareKey {
  std::string& (*file)(Config&);
  double& (*share)(Config&);
  std::string& (*period)(Config&);
  Range range;
};

/// A list of tables. phase_rules() has their members.
struct PhaseListKey {
  std::vector<EmulationConfig::Phase>& (*at)(Config&);
};

using KeyKind =
    std::variant<TextKey, ColumnKey, IntervalKey, WordKey, MetricKey, MetricListKey, ConditionListKey, RoleListKey,
                 FlagKey, CountKey, LongCountKey, RealKey, OptionalRealKey, FileOrShareKey, PhaseListKey>;

struct KeyRule {
  std::string_view name;
  KeyKind kind;
  std::string_view help;
};

[[nodiscard]] std::span<const KeyRule> key_rules();
/// The members of a phase, which stand for those of the configuration's last one.
[[nodiscard]] std::span<const KeyRule> phase_rules();
/// Some keys have been renamed. Their rules, and so models, reports and the settings that the library returns, keep the
/// former name, which programs read. Help and messages use the documented name. Both functions accept either name, and
/// return any other name unchanged.
[[nodiscard]] std::string_view stored_name(std::string_view name);
[[nodiscard]] std::string_view documented_name(std::string_view name);
/// The rule of a key under either of its names, or null.
[[nodiscard]] const KeyRule* find_rule(std::string_view name);
/// The documented names of all keys.
[[nodiscard]] std::span<const std::string_view> key_names();
/// The tables that hold keys: "data", "data.split", "model", ...
[[nodiscard]] std::span<const std::string_view> table_names();
/// Tables and keys of the design that a later version serves.
[[nodiscard]] bool is_planned(std::string_view name);

}  // namespace concerto::config
