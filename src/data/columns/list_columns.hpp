// Finding the columns of a table in which fields may hold lists, with one interaction for each element.
#pragma once

#include <deque>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/data/reader.hpp"

#include "data/columns/columns.hpp"

namespace concerto::data {

struct ListedColumns {
  ColumnPlaces places;
  /// The columns among `places` that hold lists. It is empty unless the users or the items are lists.
  std::vector<unsigned> lists;
};

/// Like `find_columns`, but judges a column of lists by its first elements. `lines` are those of `table`. If the result
/// has lists, their fields in `lines` are replaced by their first elements, which `texts` then holds.
[[nodiscard]] ListedColumns find_listed_columns(const TableSample& table, const ColumnNames& settings,
                                                std::vector<Fields>& lines, std::deque<std::string>& texts);

}  // namespace concerto::data
