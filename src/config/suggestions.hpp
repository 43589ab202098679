// Hints for a key, table or value that does not exist. A name is suggested only if it is a likely misspelling, or if
// implicit, Spark, LightFM, Surprise, scikit-learn or the literature use the given name for the same thing.
#pragma once

#include <span>
#include <string>
#include <string_view>

namespace concerto::config {

/// Returns the key that `name` probably means, or an empty view. The name may lack its table, or have the wrong one.
[[nodiscard]] std::string_view suggest_key(std::string_view name);

// Each of the following returns the end of an error message, such as "; did you mean model.rank?". Without a likely
// candidate, it lists the valid names or is empty.

[[nodiscard]] std::string key_hint(std::string_view name);
[[nodiscard]] std::string table_hint(std::string_view name);
/// Returns a hint for an invalid value of `key`, whose valid values are `known`. It does not list them, because the
/// caller does.
[[nodiscard]] std::string value_hint(std::string_view key, std::string_view value,
                                     std::span<const std::string_view> known);
/// Returns a hint for an invalid `name` that is not a key, table or value. `known` holds the valid names.
[[nodiscard]] std::string name_hint(std::string_view name, std::span<const std::string_view> known);

}  // namespace concerto::config
