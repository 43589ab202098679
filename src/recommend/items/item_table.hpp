// The table of --catalog: the titles of items, and the values by which lists are filtered and capped.
#pragma once

#include <cstdint>
#include <deque>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/model/model.hpp"

#include "recommend/items/column_values.hpp"

namespace concerto {

/// The titles and attributes of items. The table has its own row numbers, so it can serve several models. Thread-safe.
class ItemTable {
 public:
  /// Reads the table from `path`. The model helps to find the column of ids. Throws Error{kBadInput} for an invalid
  /// file.
  ItemTable(const std::string& path, const Model& model, const std::string& encoding, const Log& log);

  /// Returns the table row of each of `items`, or `kNoRow`. Appends the table's other ids to `unknown`.
  [[nodiscard]] std::vector<RowIndex> rows_of(const IdMap& items, std::vector<std::string>& unknown) const;
  [[nodiscard]] const std::string& source() const noexcept { return table_.source; }
  /// Returns an empty string for kNoRow, and for a row without a title.
  [[nodiscard]] std::string_view title(RowIndex row) const noexcept { return row < titles_.size() ? titles_[row] : ""; }
  /// Returns the names of the columns whose values repeat.
  [[nodiscard]] std::vector<std::string> category_columns() const;

  // The next two functions throw Error{kBadInput} for a column that is unknown or not UTF-8.

  [[nodiscard]] const ColumnValues& values(const std::string& column) const;
  /// Returns for each row whether it satisfies the conditions of the filter.
  [[nodiscard]] std::vector<bool> passing_rows(const ItemFilter& filter) const;

 private:
  [[nodiscard]] std::size_t position_of(const std::string& column) const;

  FeatureTable table_;
  std::vector<std::string_view> titles_;
  // One index per column, built on first use.
  mutable std::deque<std::pair<std::once_flag, std::optional<ColumnValues>>> values_;
};

}  // namespace concerto
