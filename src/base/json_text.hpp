// Writes and reads JSON text for callers that need no JSON library.
#pragma once

#include <string>
#include <utility>
#include <vector>

namespace concerto {

/// Returns `text` as a JSON string literal, including the quotes. Invalid UTF-8 is replaced.
[[nodiscard]] std::string json_quote(const std::string& text);

/// Flattens a JSON object into pairs ("table.key", "value"), in which strings have no quotes. Throws Error{kCorrupt} at
/// `where` if `text` is not valid JSON.
[[nodiscard]] std::vector<std::pair<std::string, std::string>> json_leaves(const std::string& text,
                                                                           const std::string& where);

}  // namespace concerto
