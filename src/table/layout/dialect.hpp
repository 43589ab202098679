// Determines the field delimiter of a text file, either from a setting or from the file's first lines.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "table/text/text_fields.hpp"

namespace concerto::data {

/// Parses a separator setting such as "tab", ";" or "::". For tabs and spaces, returns the quoted variant if `lines`
/// use quotes. Throws Error{kBadInput} with a list of the valid separators if `text` is unknown.
[[nodiscard]] Delimiter parse_separator(const std::string& text, const std::vector<std::string_view>& lines);

/// Returns the delimiter that fits `lines` best. There must be at least one line, and none may be blank.
[[nodiscard]] Delimiter detect_delimiter(const std::vector<std::string_view>& lines);

[[nodiscard]] std::vector<Fields> split_lines(const std::vector<std::string_view>& lines, Delimiter delimiter);

}  // namespace concerto::data
