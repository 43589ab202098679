// The first line of a table: does it name the columns, and what do the names mean?
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "data/text/text_fields.hpp"

namespace concerto::data {

/// What a column may be. kRowName is the number or name of a line, which is no user.
enum class ColumnRole : std::uint8_t { kUser, kItem, kValue, kTime, kRowName };

/// Known names of a role, as `name_key` writes them. Where a table has several, the first in this order counts.
[[nodiscard]] std::span<const std::string_view> known_names(ColumnRole role);

/// A name as names are compared: letters in lower case and digits alone, without a type behind a colon
/// ("User-ID" and "user_id:token" are "userid").
[[nodiscard]] std::string name_key(std::string_view name);

/// Do the fields name a user and an item, by names that are known, and is none of them a number?
[[nodiscard]] bool names_ids(const Fields& fields);

/// Are the first line's fields names? `lines` are the fields of a file's first lines.
[[nodiscard]] bool is_header(const std::vector<Fields>& lines);

}  // namespace concerto::data
