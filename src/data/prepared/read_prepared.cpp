// Converts a prepared directory back into the `RawRatings` that a file reader produces, so that it can be processed
// like any input file.
#include <algorithm>
#include <numeric>
#include <string>
#include <vector>

#include "concerto/base/error.hpp"

#include "data/dataset.hpp"
#include "data/prepared/prepared_directory.hpp"

namespace concerto {
namespace {

/// Returns the number that a file reader would give to the id of each of `rows`. That is the id itself for integer ids,
/// and the sorted position for string ids and indices.
std::vector<std::uint32_t> raw_ids_of_rows(const IdMap& ids, RowRange rows, const std::string& file) {
  std::vector<std::uint32_t> values(rows.size());
  ids.stream([&](RowRange ranks) {
    for (RowIndex rank = ranks.begin; rank < ranks.end; ++rank) {
      const RowIndex row = ids.row_order()[rank];
      if (row < rows.begin || row >= rows.end) continue;
      const std::uint64_t value = ids.kind() == IdKind::kInteger ? ids.number_at(rank).value_or(kNoRow) : rank;
      if (value >= kNoRow)
        throw Error(ErrorCode::kCorrupt, "the prepared data contains the invalid id " + ids.text_at(rank), file);
      values[row - rows.begin] = static_cast<std::uint32_t>(value);
    }
  });
  return values;
}

IdColumn empty_id_column(const IdMap& ids) {
  IdColumn column;
  column.is_label = ids.kind() == IdKind::kLabel;
  if (ids.kind() != IdKind::kInteger && ids.base() != 0) column.first_index = ids.base();
  return column;
}

/// Returns the number of users or items that the input declared, or 0 if there is no sign of one. A declared count is
/// recognized by ids that are matrix indices, the last of which has no interactions.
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
  const LinesOfRows lines(files, entries, {0, entries.rows});
  RawRatings raw = lines.read(0, entries, times);
  lines.for_each_label(Side::kUsers, {0, kNoRow}, [&](std::string_view id) { raw.users.labels.emplace_back(id); });
  lines.for_each_label(Side::kItems, {0, kNoRow}, [&](std::string_view id) { raw.items.labels.emplace_back(id); });
  return raw;
}

prepared::LinesOfRows::LinesOfRows(const PreparedDirectory& files, const RowLengths& by_user, RowRange users)
    : users_(files.ids(Side::kUsers)),
      items_(files.ids(Side::kItems)),
      first_user_(users.begin),
      user_values_(raw_ids_of_rows(users_, users, files.path("users.ids"))),
      item_values_(raw_ids_of_rows(items_, {0, items_.size()}, files.path("items.ids"))) {
  about_.users = empty_id_column(users_);
  about_.items = empty_id_column(items_);
  about_.format = FileFormat::kAuto;
  about_.shape_users = declared_count(users_, by_user);
  about_.shape_items = declared_count(items_, files.by_item().lengths);
  about_.lines = by_user.entries();
}

RawRatings prepared::LinesOfRows::read(RowIndex first, const CompressedRows& entries, const EntryTimes& times) const {
  RawRatings raw = about_;
  raw.users.values.reserve(entries.columns.size());
  raw.items.values.reserve(entries.columns.size());
  std::vector<EntryIndex> order;
  for (RowIndex user = 0; user < entries.rows; ++user) {
    order.resize(entries.count(user));
    std::iota(order.begin(), order.end(), entries.offsets[user]);
    if (!times.empty()) std::ranges::sort(order, {}, [&](EntryIndex e) { return times.places[e]; });
    for (const EntryIndex e : order) {
      raw.users.values.push_back(user_values_[first - first_user_ + user]);
      raw.items.values.push_back(item_values_[entries.columns[e]]);
      if (!entries.values.empty()) raw.values.push_back(entries.values[e]);
      if (!times.empty()) raw.times.push_back(times.times[e]);
    }
  }
  return raw;
}

void prepared::LinesOfRows::for_each_label(Side side, RowRange places, const VisitLabel& visit) const {
  const IdMap& ids = side == Side::kUsers ? users_ : items_;
  if (ids.kind() != IdKind::kLabel) return;
  ids.stream([&](RowRange ranks) {
    for (RowIndex rank = std::max(ranks.begin, places.begin); rank < std::min(ranks.end, places.end); ++rank)
      visit(ids.text_at(rank));
  });
}

}  // namespace concerto
