// Chooses the columns of a table whose fields may hold lists, with one interaction for each element.
#pragma once

#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "table/layout/columns.hpp"
#include "table/reader.hpp"

namespace concerto::data {

struct ColumnsWithLists {
  ColumnAssignment places;
  /// The columns among `places` that hold lists. It is empty unless the users or the items are lists.
  std::vector<unsigned> lists;
};

/// Works like `find_columns`, but judges a list column by the first element of each list. `lines` must be the lines of
/// `table`. If the result has list columns, their fields in `lines` are replaced by their first elements, whose storage
/// is added to `texts`.
[[nodiscard]] ColumnsWithLists find_columns_with_lists(const TableSample& table, const ColumnNames& settings,
                                                       std::vector<Fields>& lines, std::deque<std::string>& texts);

}  // namespace concerto::data
