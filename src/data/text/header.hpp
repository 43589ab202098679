// The first line of a table: does it name the columns?
#pragma once

#include <vector>

#include "data/text/column_names.hpp"
#include "data/text/text_fields.hpp"

namespace concerto::data {

/// Do the fields name a user and an item, by names that are known, and is none of them a number?
[[nodiscard]] bool names_ids(const Fields& fields);

/// Are the first line's fields names? `lines` are the fields of a file's first lines.
[[nodiscard]] bool is_header(const std::vector<Fields>& lines);

}  // namespace concerto::data
