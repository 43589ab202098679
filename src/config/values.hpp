// The values that a user gives for keys: how they are checked, and how they are shown in TOML and in messages.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "base/json.hpp"
#include "keys/keys.hpp"

namespace concerto::config {

/// A key or a table as it was given. Its methods throw Error{kBadInput} with its name and place.
struct Entry {
  std::string name;  ///< The dotted name, such as "model.rank".
  /// An object marks a table, whose members are entries of their own. Null stands for a time, which no key accepts.
  Json value;
  std::string where{};  ///< Where it was given, such as "run.toml:3" or "--set model.rank=0".
  std::uint32_t line = 0;

  /// `problem` continues a sentence that begins with the name.
  [[noreturn]] void fail(const std::string& problem) const;
  [[noreturn]] void reject_type(std::string_view wanted) const;

  /// These return the value if it has the right type and range. `wanted` describes the type in messages.
  [[nodiscard]] std::string text(std::string_view wanted = "a string") const;
  [[nodiscard]] std::vector<std::string> texts(std::string_view wanted) const;
  [[nodiscard]] std::uint64_t count(std::uint64_t lowest, std::uint64_t highest) const;
  [[nodiscard]] double real(const Range& range, std::string_view wanted = "a number") const;
};

/// Checks the value of `entry`, and stores it in the field of `key`. Throws Error{kBadInput} if the key does not take
/// it.
void assign(const Key& key, const Entry& entry);

/// Describes the values that a key takes, such as "integer from 1 to 65536".
[[nodiscard]] std::string describe_values(const Key& key);

/// Returns a value as TOML text, or an empty string for null.
[[nodiscard]] std::string toml_text(const Json& value);
/// Returns a boolean, a number or the beginning of a string as TOML text, for messages. Other values give an empty
/// string.
[[nodiscard]] std::string format_config_value(const Json& value);
/// Returns `text` with a question mark in place of each control character.
[[nodiscard]] std::string one_line(std::string_view text);

}  // namespace concerto::config
