// Values of keys as whoever configures gives them, before a rule says what they mean.
#pragma once

#include <cstdint>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace concerto::config {

/// A table; its members are entries of their own.
struct TableMark {};
/// A date, a time, or something nested deeper than a Record: nothing any key takes.
struct Foreign {
  std::string type;  ///< as messages call it: "a date", "a list", ...
};

using Plain = std::variant<bool, std::int64_t, double, std::string, Foreign>;
/// A table in a list: its members by name.
using Record = std::vector<std::pair<std::string, Plain>>;

using Scalar = std::variant<bool, std::int64_t, double, std::string, Foreign, Record>;
using List = std::vector<Scalar>;
using Value = std::variant<bool, std::int64_t, double, std::string, Foreign, List, TableMark>;

/// As a Scalar or a Value.
template <class Wider>
[[nodiscard]] Wider widened(const Plain& plain) {
  return std::visit([](const auto& one) -> Wider { return one; }, plain);
}

struct Entry {
  std::string name;  ///< dotted: "model.rank"
  Value value;
  std::string where;  ///< "run.toml:3", or "--set model.rank=0"
  std::uint32_t line = 0;
};

/// What a message calls the type of a value: "a string", "an integer", ...
[[nodiscard]] std::string type_name(const Value& value);
/// The value as a message shows it: `"cg"`, `0.5`; empty for lists, tables and foreign values.
[[nodiscard]] std::string shown(const Value& value);

}  // namespace concerto::config
