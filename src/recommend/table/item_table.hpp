// The table of --catalog: the titles of items, and the values by which lists are filtered and capped.
#pragma once

#include <cstdint>
#include <deque>
#include <mutex>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/model/model.hpp"

#include "data/features/feature_table.hpp"

namespace concerto {

/// An item passes if it has any of the values in the column.
struct ItemCondition {
  std::string column;
  std::vector<std::string> values;
  auto operator<=>(const ItemCondition&) const = default;
};
/// All conditions must hold.
using ItemFilter = std::vector<ItemCondition>;

/// A list has at most so many items with the same value in the column.
struct ItemCap {
  std::string column;
  std::uint32_t most = 0;
};

/// Parses texts of the form COLUMN=VALUE. The values of one column are alternatives.
[[nodiscard]] ItemFilter parse_filter(std::span<const std::string> texts);
/// Parses texts of the form COLUMN=NUMBER.
[[nodiscard]] std::vector<ItemCap> parse_caps(std::span<const std::string> texts);

/// It has rows of its own, so it can serve several models. Thread-safe.
class ItemTable {
 public:
  /// The distinct values of a column. A cell with a list has each of its elements.
  struct Values {
    Vocabulary tokens;               ///< See caseless_token.
    std::vector<std::string> texts;  ///< The first spelling of each token.
    CompressedMatrix by_row;
  };

  /// The model helps to find the column of ids. Throws Error{kBadInput}.
  ItemTable(const std::string& path, const Model& model, const std::string& encoding, const Log& log);

  /// Returns the row of each item, or kNoRow. Throws Error{kBadInput} if the table has none of them.
  [[nodiscard]] std::vector<RowIndex> rows_of(const IdMap& items) const;
  /// Returns an empty string for kNoRow, and for a row without a title.
  [[nodiscard]] std::string_view title(RowIndex row) const noexcept { return row < titles_.size() ? titles_[row] : ""; }
  /// The columns whose values repeat.
  [[nodiscard]] std::vector<std::string> category_columns() const;

  // These two throw Error{kBadInput} for an unknown column.

  [[nodiscard]] const Values& values(const std::string& column) const;
  /// Returns for each row whether it passes.
  [[nodiscard]] std::vector<bool> passing(const ItemFilter& filter) const;

 private:
  [[nodiscard]] std::size_t position_of(const std::string& column) const;

  FeatureTable table_;
  std::vector<std::string_view> titles_;
  mutable std::deque<std::pair<std::once_flag, Values>> values_;  // by column
};

}  // namespace concerto
