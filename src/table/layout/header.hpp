// Decides whether the first line of a table is a header.
#pragma once

#include <vector>

#include "table/layout/column_names.hpp"
#include "table/text/text_fields.hpp"

namespace concerto::data {

/// Returns whether `fields` include a clear name of a user column and of an item column, and no number.
[[nodiscard]] bool has_user_and_item_names(const Fields& fields);

/// Returns whether the first line is a header. `lines` holds the fields of the file's first lines.
[[nodiscard]] bool is_header(const std::vector<Fields>& lines);

}  // namespace concerto::data
