// Helpers that read or write a few values in a JSON string, so that callers need no JSON library.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "train/metrics/metrics.hpp"

namespace concerto {

/// Returns the metrics as a JSON object, such as {"recall@20": 0.3, ...}.
[[nodiscard]] std::string metrics_to_json(const MetricValues& values);
/// Returns `text` as a JSON string literal, including the quotes.
[[nodiscard]] std::string json_quote(const std::string& text);
/// Returns the number at a JSON pointer such as "/data/min_value", or nothing if there is no number.
[[nodiscard]] std::optional<double> json_number(const std::string& text, const std::string& pointer);
/// Returns the string at a JSON pointer, or nothing if there is no string.
[[nodiscard]] std::optional<std::string> json_string_at(const std::string& text, const std::string& pointer);
[[nodiscard]] std::optional<bool> json_flag(const std::string& text, const std::string& pointer);

/// Flattens a JSON object into pairs ("table.key", "value"). Throws Error{kCorrupt}, with `where` as the error's
/// location, if `text` is not valid JSON.
[[nodiscard]] std::vector<std::pair<std::string, std::string>> json_leaves(const std::string& text,
                                                                           const std::string& where);
/// Returns the object at a JSON pointer as JSON text, or "{}" if there is no object.
[[nodiscard]] std::string json_object(const std::string& text, const std::string& pointer);

/// Returns the JSON object `text` with the string `value` stored at `pointer`.
[[nodiscard]] std::string with_json_string(const std::string& text, const std::string& pointer,
                                           const std::string& value);

/// A leaf value in which two JSON objects differ. `from` and `to` are JSON text, and are "null" for a missing value.
struct JsonChange {
  std::string name;  ///< The dotted path of the value, such as "table.key".
  std::string from;
  std::string to;
};
[[nodiscard]] std::vector<JsonChange> json_changes(const std::string& from, const std::string& to);

}  // namespace concerto
