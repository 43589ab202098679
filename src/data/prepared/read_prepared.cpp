// A prepared directory back into what a reader gives: so whatever is done to files can be done to it.
#include <algorithm>
#include <numeric>
#include <string>
#include <vector>

#include "concerto/base/error.hpp"
#include "concerto/data/dataset.hpp"

#include "data/prepared/prepared_directory.hpp"

namespace concerto {
namespace {

/// Ids as a reader gives them, and of each row its value among them.
struct ColumnOfRows {
  IdColumn column;
  std::vector<std::uint32_t> value_of_row;
};

ColumnOfRows column_of(const IdMap& ids, const std::string& file) {
  ColumnOfRows result;
  result.column.is_label = ids.kind() == IdKind::kLabel;
  if (ids.kind() != IdKind::kInteger) {  // labels and indices are called by their places
    result.value_of_row.assign(ids.rank_order().begin(), ids.rank_order().end());
    if (ids.base() != 0) result.column.first_index = ids.base();
    if (!result.column.is_label) return result;
    result.column.labels.reserve(ids.size());
    for (const RowIndex row : ids.row_order()) result.column.labels.push_back(ids.text(row));
    return result;
  }
  result.value_of_row.resize(ids.size());
  for (RowIndex row = 0; row < ids.size(); ++row) {
    const std::uint64_t number = ids.number(row).value_or(kNoRow);
    if (number >= kNoRow)
      throw Error(ErrorCode::kCorrupt, "the prepared data contains the invalid id " + ids.text(row), file);
    result.value_of_row[row] = static_cast<std::uint32_t>(number);
  }
  return result;
}

/// How many indices were declared, where that is more than what entries use; else 0.
RowIndex declared_count(const IdMap& ids, const RowLengths& lengths) {
  if (ids.kind() != IdKind::kIndex || ids.size() == 0) return 0;
  return lengths.count(ids.row_order().back()) == 0 ? ids.size() : 0;
}

}  // namespace

RawRatings read_prepared(const std::filesystem::path& directory, ThreadPool& pool) {
  return prepared::training_lines(PreparedDirectory(directory, pool));
}

RawRatings prepared::training_lines(const PreparedDirectory& files) {
  const PreparedDirectory::Matrix matrix = files.by_user();
  const EntryTimes times = files.header().has_times ? files.times(matrix) : EntryTimes();
  const std::array all{RowRange{0, matrix.lengths.rows}};
  return prepared::lines_of(files, files.rows(matrix, all, true).view(), times);
}

RawRatings prepared::lines_of(const PreparedDirectory& files, const CompressedRows& entries, const EntryTimes& times) {
  const IdMap user_ids = files.ids(Side::kUsers);
  const IdMap item_ids = files.ids(Side::kItems);
  ColumnOfRows users = column_of(user_ids, files.path("users.ids"));
  ColumnOfRows items = column_of(item_ids, files.path("items.ids"));

  RawRatings raw;
  raw.format = FileFormat::kAuto;
  raw.shape_users = declared_count(user_ids, entries);
  raw.shape_items = declared_count(item_ids, files.by_item().lengths);
  raw.lines = entries.columns.size();
  users.column.values.reserve(entries.columns.size());
  items.column.values.reserve(entries.columns.size());
  std::vector<EntryIndex> order;
  for (RowIndex user = 0; user < entries.rows; ++user) {
    order.resize(entries.count(user));
    std::iota(order.begin(), order.end(), entries.offsets[user]);
    if (!times.empty()) std::ranges::sort(order, {}, [&](EntryIndex e) { return times.places[e]; });
    for (const EntryIndex e : order) {
      users.column.values.push_back(users.value_of_row[user]);
      items.column.values.push_back(items.value_of_row[entries.columns[e]]);
      if (!entries.values.empty()) raw.values.push_back(entries.values[e]);
      if (!times.empty()) raw.times.push_back(times.times[e]);
    }
  }
  raw.users = std::move(users.column);
  raw.items = std::move(items.column);
  return raw;
}

}  // namespace concerto
