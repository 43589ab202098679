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
        const CompressedRows values = catalog.required_table().values(cap.column).by_row.view();
        columns_.push_back({values, std::vector<std::uint32_t>(values.column_count, cap.most)});
      }
    }
  }

  [[nodiscard]] bool is_full(RowIndex item) {
    bool has_no_room = false;
    for_each_room(item, [&](std::uint32_t room) { has_no_room = has_no_room || room == 0; });
    return has_no_room;
  }

  /// Counts an item unless one of its values is full.
  [[nodiscard]] bool take(RowIndex item) {
    if (is_full(item)) return false;
    for_each_room(item, [](std::uint32_t& room) { --room; });
    return true;
  }

 private:
  struct Column {
    CompressedRows values;
    std::vector<std::uint32_t> room;  // by value
  };

  void for_each_room(RowIndex item, const auto& visit) {
    if (catalog_.table_row(item) == kNoRow) return;
    for (Column& column : columns_) {
      for (const RowIndex value : column.values.row_columns(catalog_.table_row(item))) visit(column.room[value]);
    }
  }

  const Catalog& catalog_;
  std::vector<Column> columns_;
};

/// Each list takes the items in the order that `rank` gives them, and skips those with a value that has reached its
/// cap.
[[nodiscard]] std::vector<ItemList> capped_lists(const Catalog& catalog, std::span<const ListRequest> requests,
                                                 const MakeLists& rank);

}  // namespace concerto
