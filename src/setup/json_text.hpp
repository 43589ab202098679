// JSON as text, for those who write or ask for a few values of it.
#pragma once

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "concerto/train/metrics.hpp"

namespace concerto {

/// {"recall@20": 0.3, ...}
[[nodiscard]] std::string metrics_to_json(const MetricValues& values);
/// A JSON string literal with its quotes.
[[nodiscard]] std::string json_quote(const std::string& text);
/// The number at a JSON pointer such as "/data/min_value"; nothing where there is none.
[[nodiscard]] std::optional<double> json_number(const std::string& text, const std::string& pointer);
/// The text at a JSON pointer, likewise.
[[nodiscard]] std::optional<std::string> json_text(const std::string& text, const std::string& pointer);
[[nodiscard]] std::optional<bool> json_flag(const std::string& text, const std::string& pointer);

/// The leaves of a JSON object as ("table.key", "value"); Error{kCorrupt} naming `where` if it is none.
[[nodiscard]] std::vector<std::pair<std::string, std::string>> json_leaves(const std::string& text,
                                                                           const std::string& where);
/// The object at a JSON pointer, as text; "{}" where there is none.
[[nodiscard]] std::string json_object(const std::string& text, const std::string& pointer);

/// Returns the object with this text at a JSON pointer.
[[nodiscard]] std::string with_json_text(const std::string& text, const std::string& pointer, const std::string& value);

/// A leaf in which two objects differ. Its values are JSON text: "null" where it is missing.
struct JsonChange {
  std::string name;  ///< "table.key"
  std::string from;
  std::string to;
};
[[nodiscard]] std::vector<JsonChange> json_changes(const std::string& from, const std::string& to);

}  // namespace concerto
