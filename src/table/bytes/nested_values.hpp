// Flattens objects and arrays, as JSON writes them or Python prints them.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace concerto::data {

inline constexpr unsigned kMaxNestingDepth = 32;

struct NestedValue {
  std::string path;      ///< The keys that lead to the value, each after a period: ".price.amount".
  std::string text;      ///< Empty for a null. The strings and numbers of one array form one list, such as ["a",2].
  bool is_bare = false;  ///< Whether it is a single value without quotes.
};

/// Returns the values in `text` with their paths, or nothing if the text is malformed or nested too deeply. Array
/// indices are not part of a path, so paths may repeat. Nested keys that start with "$", such as MongoDB's "$oid", are
/// also left out of paths.
[[nodiscard]] std::optional<std::vector<NestedValue>> flatten_nested(std::string_view text);

}  // namespace concerto::data
