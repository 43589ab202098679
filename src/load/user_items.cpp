// Builds sets of items by user, and looks up users in them.
#include "load/user_items.hpp"

#include <algorithm>
#include <iterator>
#include <utility>
#include <vector>

#include "compute/row_copies.hpp"
#include "data/build/id_ranks.hpp"
#include "data/build/repeats.hpp"
#include "data/partition.hpp"

namespace concerto {

HeldOut map_pairs_to_rows(const RawRatings& ratings, const IdMap& users, const IdMap& items, ThreadPool& pool) {
  DataSpec options;
  options.use_values = false;
  return build_held_out(ratings, users, items, options, pool);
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

UserItems with_unknown_users(HeldOut pairs, const RawRatings& ratings, const IdMap& users, const IdMap& items,
                             ThreadPool& pool) {
  UserItems all{std::move(pairs.known), {}};
  if (pairs.unknown_users == 0) return all;
  pairs = {};
  all.other_users =
      id_map_of_column(ratings.users, [&users](const std::string& id) { return users.find(id).has_value(); });
  if (all.other_users.size() == 0) return all;
  append_other_rows(all, map_pairs_to_rows(ratings, all.other_users, items, pool).known.view());
  return all;
}

CompressedMatrix without_pairs(const CompressedRows& all, const CompressedRows& others) {
  return select_entries(all, all.column_count, [&others](RowIndex user, RowIndex item) {
    return user < others.rows && std::ranges::binary_search(others.row_columns(user), item) ? kNoRow : item;
  });
}

CompressedMatrix rejected_pairs(const RawRatings& ratings, const DataSpec& rules, const IdMap& users,
                                const IdMap& items, ThreadPool& pool) {
  RawRatings rejected;
  rejected.users = {{}, ratings.users.is_label, ratings.users.labels, ratings.users.first_index};
  rejected.items = {{}, ratings.items.is_label, ratings.items.labels, ratings.items.first_index};
  std::vector parts(ratings.size(), Part::kTrain);
  BuildCounts unused;
  if (!ratings.values.empty()) drop_by_value(parts, ratings, rules, unused);
  forget_overridden_dislikes(ratings, rules, parts, pool);
  if (has_negative_returns(ratings.values, rules)) {
    std::vector<float> values = ratings.values;
    subtract_returns(ratings, values, parts, pool);
  }
  for (std::size_t k = 0; k < parts.size(); ++k) {
    if (parts[k] != Part::kDropped) continue;
    rejected.users.values.push_back(ratings.users.values[k]);
    rejected.items.values.push_back(ratings.items.values[k]);
  }
  if (rejected.size() > 0) return map_pairs_to_rows(rejected, users, items, pool).known;
  return {users.size(), items.size(), std::vector<EntryIndex>(users.size() + std::size_t{1}), {}, {}};
}

UserItems untrained_pairs(const RawRatings& ratings, const IdMap& users, const IdMap& items, ThreadPool& pool) {
  if (ratings.size() == 0) return {};
  UserItems all = with_unknown_users(map_pairs_to_rows(ratings, users, items, pool), ratings, users, items, pool);
  all.other_items =
      id_map_of_column(ratings.items, [&items](const std::string& id) { return items.find(id).has_value(); });
  if (all.other_items.size() == 0) return all;
  UserItems others{map_pairs_to_rows(ratings, users, all.other_items, pool).known, {}};
  if (all.other_users.size() > 0)
    append_other_rows(others, map_pairs_to_rows(ratings, all.other_users, all.other_items, pool).known.view());
  all.other_pairs = std::move(others.items);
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

void append_other_rows(UserItems& to, const CompressedRows& others) {
  CompressedMatrix& all = to.items;
  for (RowIndex row = 0; row < others.rows; ++row) all.offsets.push_back(all.columns.size() + others.offsets[row + 1]);
  all.columns.insert(all.columns.end(), others.columns.begin(), others.columns.end());
  all.rows += others.rows;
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
