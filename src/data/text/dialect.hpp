// What separates the fields of a text file: as a setting says it, or as its first lines show.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "data/text/text_fields.hpp"

namespace concerto::data {

/// "tab", ";", "::" ..., quoted if `lines` are; Error{kBadInput} that lists what there is.
[[nodiscard]] Delimiter parse_separator(const std::string& text, const std::vector<std::string_view>& lines);

/// The delimiter that explains `lines` best; at least one, none of them blank.
[[nodiscard]] Delimiter detect_delimiter(const std::vector<std::string_view>& lines);

[[nodiscard]] std::vector<Fields> split_lines(const std::vector<std::string_view>& lines, Delimiter delimiter);

}  // namespace concerto::data
