// Limits the number of items of one category in a list.
#pragma once

#include "recommend/lists.hpp"

namespace concerto {

/// Counts the items of one list against the caps of the catalog and of a request.
class CapCounter {
 public:
  CapCounter(const Catalog& catalog, const ListRequest& request) : catalog_(catalog) {
    for (const std::span<const ItemCap> caps : {catalog.caps(), request.caps}) {
      for (const ItemCap& cap : caps) {
        const CompressedRows values = catalog.required_table().values(cap.column).groups();
        columns_.push_back({values, std::vector<std::uint32_t>(values.column_count, cap.most)});
      }
    }
  }

  /// Returns, for each row of the item table, whether one of its values has reached its cap.
  [[nodiscard]] std::vector<std::uint8_t> full_rows() const {
    std::vector<std::uint8_t> is_full(columns_.front().values.rows);
    for (const auto& [values, room] : columns_) {
      for (RowIndex row = 0; row < values.rows; ++row) {
        for (const RowIndex value : values.row_columns(row))
          is_full[row] |= static_cast<std::uint8_t>(room[value] == 0);
      }
    }
    return is_full;
  }

  /// Counts a listed item and returns true, unless one of its values has reached its cap.
  [[nodiscard]] bool try_add(RowIndex item) {
    bool is_full = false;
    for_each_remaining_count(item, [&](std::uint32_t room) { is_full = is_full || room == 0; });
    if (is_full) return false;
    for_each_remaining_count(item, [](std::uint32_t& room) { --room; });
    return true;
  }

 private:
  struct Column {
    CompressedRows values;
    std::vector<std::uint32_t> room;  // The number of items that each value still allows.
  };

  void for_each_remaining_count(RowIndex item, const auto& visit) {
    for (Column& column : columns_) {
      for (const RowIndex value : column.values.row_columns(catalog_.table_row(item))) visit(column.room[value]);
    }
  }

  const Catalog& catalog_;
  std::vector<Column> columns_;
};

/// Returns a list for each request. A list takes the items in the order in which `rank` returns them, and skips those
/// with a value that has reached its cap.
[[nodiscard]] std::vector<ItemList> capped_lists(const Catalog& catalog, std::span<const ListRequest> requests,
                                                 const MakeLists& rank);

}  // namespace concerto
