// Builds sets of items by user, and looks up users in them.
#include "load/user_items.hpp"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "compute/row_copies.hpp"
#include "data/build/builder.hpp"
#include "data/build/id_ranks.hpp"
#include "data/build/row_ids.hpp"
#include "data/build/selection.hpp"
#include "data/near_ids.hpp"
#include "data/partition.hpp"

namespace concerto {
namespace {

/// Returns the sorted ids of `file` that have no row in `lookup`. With `rejects_near`, calls `reject_near_ids` for
/// them.
std::vector<std::string> other_ids(const builder::Lines& file, Side side, const RowLookup& lookup, const IdMap& known,
                                   bool rejects_near) {
  std::vector<std::string> ids;
  std::vector<RowIndex> rows;
  file.labels(side).for_each([&](std::uint32_t position, std::string_view id) {
    if (const RowIndex row = lookup.row(position); row == kNoRow) {
      ids.emplace_back(id);
    } else {
      rows.push_back(row);
    }
  });
  for (const std::uint32_t id : file.column(side).is_label ? std::vector<std::uint32_t>() : lookup.ranks.ids())
    lookup.row(id) == kNoRow ? ids.push_back(file.id_text(side, id)) : rows.push_back(lookup.row(id));
  std::ranges::sort(ids);
  if (rejects_near && !ids.empty()) {
    std::ranges::sort(rows);
    reject_near_ids(known, ids, rows, "exclude");
  }
  return ids;
}

/// Appends `others`, the rows of the users in `to.other_users`, after the rows of the model's users in `to.items`.
void append_other_rows(UserItems& to, const CompressedRows& others) {
  CompressedMatrix& all = to.items;
  for (RowIndex row = 0; row < others.rows; ++row) all.offsets.push_back(all.columns.size() + others.offsets[row + 1]);
  all.columns.insert(all.columns.end(), others.columns.begin(), others.columns.end());
  all.rows += others.rows;
}

}  // namespace

HeldOut map_pairs_to_rows(const RawRatings& ratings, const IdMap& users, const IdMap& items, ThreadPool& pool) {
  return build_held_out(ratings, users, items, {.use_values = false}, pool);
}

IdMap id_map_of_column(const IdColumn& column, const std::function<bool(const std::string&)>& is_left_out) {
  std::vector<std::string> ids = column.labels;
  if (!column.is_label) {
    std::vector<std::uint32_t> numbers = column.values;
    sort_distinct(numbers);
    ids.reserve(numbers.size());
    for (const std::uint32_t number : numbers) ids.push_back(column.text(number));
  }
  if (is_left_out) std::erase_if(ids, is_left_out);
  std::ranges::sort(ids);
  return IdMap::labels(std::move(ids), kRowOrderSeed, 0);
}

UserItems map_user_items(builder::Lines lines, const IdMap& users, const IdMap& items, const builder::Workspace& space,
                         const CheckPairs& check) {
  const DataSpec only_pairs{.use_values = false};
  UserItems all;
  builder::EntryColumns copy(space);  // The lines of the users who have no row.
  {
    const RowLookup known = builder::look_up(lines, Side::kUsers, users, space).lookup;
    if (auto ids = other_ids(lines, Side::kUsers, known, users, check != nullptr); !ids.empty())
      all.other_users = IdMap::labels(std::move(ids), kRowOrderSeed, 0);
    if (check && items.kind() == IdKind::kLabel)
      other_ids(lines, Side::kItems, builder::look_up(lines, Side::kItems, items, space).lookup, items, true);
    space.for_each_batch(all.other_users.size() > 0 ? lines.entries.size : 0, [&](EntryIndex begin, EntryIndex end) {
      const std::vector<std::uint32_t> line_users = lines.entries.users.read(begin, end);
      const std::vector<std::uint32_t> line_items = lines.entries.items.read(begin, end);
      std::vector<std::uint32_t> kept_users;
      std::vector<std::uint32_t> kept_items;
      for (std::size_t k = 0; k < line_users.size(); ++k) {
        if (known.row(line_users[k]) != kNoRow) continue;
        kept_users.push_back(line_users[k]);
        kept_items.push_back(line_items[k]);
      }
      copy.append({std::move(kept_users), std::move(kept_items), {}, {}});
    });
  }
  HeldOut pairs = builder::build_held_out(lines, users, items, only_pairs, space);
  if (check) check(pairs);
  all.items = std::exchange(pairs, {}).known;
  lines.entries = std::move(copy);
  if (lines.entries.size > 0)
    append_other_rows(all, builder::build_held_out(lines, all.other_users, items, only_pairs, space).known.view());
  return all;
}

UserItems map_user_items(RawRatings ratings, const IdMap& users, const IdMap& items, ThreadPool& pool,
                         const CheckPairs& check) {
  const builder::Workspace space(pool);
  return map_user_items({std::move(ratings), space}, users, items, space, check);
}

CompressedMatrix without_pairs(const CompressedRows& all, const CompressedRows& others) {
  return select_entries(all, all.column_count, [&others](RowIndex user, RowIndex item) {
    return user < others.rows && std::ranges::binary_search(others.row_columns(user), item) ? kNoRow : item;
  });
}

CompressedMatrix rejected_pairs(const RawRatings& ratings, const DataSpec& rules, const IdMap& users,
                                const IdMap& items, ThreadPool& pool) {
  const builder::Workspace space(pool);
  builder::Lines lines(ratings, space);
  builder::keep_rejected(lines, rules, space);
  return builder::build_held_out(lines, users, items, {.use_values = false}, space).known;
}

UserItems untrained_pairs(const RawRatings& ratings, const IdMap& users, const IdMap& items, ThreadPool& pool) {
  if (ratings.size() == 0) return {};
  UserItems all = map_user_items(ratings, users, items, pool);
  all.other_items =
      id_map_of_column(ratings.items, [&items](const std::string& id) { return items.find(id).has_value(); });
  if (all.other_items.size() > 0) all.other_pairs = map_user_items(ratings, users, all.other_items, pool).items;
  return all;
}

void scatter_pairs(UserItems& all, RowIndex users, const data::OwnUsers& own) {
  const data::Team& team = own.team;
  if (team.size() == 1 || !team.any(all.items.rows > 0)) return;
  std::vector<std::vector<RowRange>> rows = team.gather(own.rows(users));
  std::vector<data::Message> messages(team.size());
  rows.front().push_back({users, users + all.other_users.size()});
  for (std::size_t to = 0; team.index() == 0 && to < team.size(); ++to) {
    const CompressedMatrix part = local_rows(all.items.view(), rows[to]);
    append_fields(messages[to], part.rows, part.offsets, part.columns);
  }
  all.items = {};
  RecordDecoder(team.exchange(std::move(messages)).front())
      .read_trusted(all.items.rows, all.items.offsets, all.items.columns);
}

CompressedMatrix union_of_pairs(const CompressedRows& before, const CompressedRows& more) {
  const auto row_of = [](const CompressedRows& rows, RowIndex row) {
    return row < rows.rows ? rows.row_columns(row) : std::span<const RowIndex>();
  };
  CompressedMatrix both{std::max(before.rows, more.rows), more.column_count, {0}, {}, {}};
  both.offsets.reserve(both.rows + std::size_t{1});
  for (RowIndex row = 0; row < both.rows; ++row) {
    std::ranges::set_union(row_of(before, row), row_of(more, row), std::back_inserter(both.columns));
    both.offsets.push_back(both.columns.size());
  }
  return both;
}

std::span<const RowIndex> items_of(const UserItems& all, const IdMap& users, RowIndex row, std::string_view id) {
  if (row == kNoRow && all.other_users.size() > 0) {
    if (const std::optional<RowIndex> other = all.other_users.find(id)) row = users.size() + *other;
  }
  return row < all.items.rows ? all.items.view().row_columns(row) : std::span<const RowIndex>();
}

}  // namespace concerto
