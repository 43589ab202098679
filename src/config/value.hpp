// The raw values of configuration keys, as parsed and before they are checked against a key's rule.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace concerto::config {

/// Marks a TOML table. Its members are separate `Entry` objects.
struct TableMark {};
/// A value that no key accepts: a time with or without a date, or something nested more deeply than a `Record`. A plain
/// date is read as a string instead.
struct UnsupportedValue {
  std::string type;  ///< The name of the type for messages, such as "a date or time" or "a list".
};

using PlainValue = std::variant<bool, std::int64_t, double, std::string, UnsupportedValue>;
/// A table inside a list, as pairs of member name and value.
using Record = std::vector<std::pair<std::string, PlainValue>>;

using Scalar = std::variant<bool, std::int64_t, double, std::string, UnsupportedValue, Record>;
using List = std::vector<Scalar>;
using Value = std::variant<bool, std::int64_t, double, std::string, UnsupportedValue, List, TableMark>;

/// Converts a `PlainValue` to a `Scalar` or a `Value`.
template <class Wider>
[[nodiscard]] Wider widen_value(const PlainValue& plain) {
  return std::visit([](const auto& one) -> Wider { return one; }, plain);
}

struct Entry {
  std::string name;  ///< The dotted name, such as "model.rank".
  Value value;
  std::string where;  ///< Where the key was set, such as "run.toml:3" or "--set model.rank=0".
  std::uint32_t line = 0;
};

/// Returns the name of a value's type for messages, such as "a string" or "an integer".
[[nodiscard]] std::string type_name(const Value& value);
/// Formats a value for messages, such as `"cg"` or `0.5`. Returns an empty string for a list, a table or an
/// `UnsupportedValue`.
[[nodiscard]] std::string format_config_value(const Value& value);

}  // namespace concerto::config
