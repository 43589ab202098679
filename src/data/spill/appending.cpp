// See appending.hpp. Each added interaction is sent to the worker that owns its user in the first file. That worker
// appends the interaction to those that it already has.
#include "data/spill/appending.hpp"

#include <algorithm>
#include <utility>

#include "data/spill/id_counts.hpp"
#include "data/spill/label_sorter.hpp"
#include "data/spill/label_union.hpp"

namespace concerto::spill {
namespace {

/// Converts integer user ids to strings if necessary, and sends the interactions to the owners of their users.
void send_with_string_ids(SpilledRatings& file, const IdBorders* borders, const Workspace& space) {
  IdColumn& users = file.metadata.users;
  const LabelBlock labels = users.is_label ? file.user_labels.read(0, file.user_labels.size()) : LabelBlock();
  LabelFile of_lines(space.spill_location());
  space.for_each_batch(file.entries.size, [&](EntryIndex begin, EntryIndex end) {
    for (const std::uint32_t user : file.entries.users.read(begin, end))
      users.is_label ? of_lines.append(labels[user]) : of_lines.append(users.text(user));
  });
  of_lines.flush();
  OwnInteractions own = send_to_user_owners(file.entries, of_lines, space, borders);
  file.entries = std::move(own.entries);
  file.user_labels = std::move(own.labels);
  file.borders = std::move(own.borders);
  users = {{}, true, {}, std::nullopt};
}

void make_item_labels(SpilledRatings& file, const Workspace& space) {
  IdColumn& items = file.metadata.items;
  if (items.is_label) return;
  const IdRanks ranks =
      IdRanks::of_ascending(distinct_ids(file.entries.items, file.entries.size, space, space.team()), space.pool());
  std::vector<std::pair<std::string, RowIndex>> texts;
  for (const std::uint32_t item : ranks.ids()) texts.emplace_back(items.text(item), ranks.rank(item));
  std::ranges::sort(texts);
  std::vector<std::uint32_t> places(texts.size());
  for (std::uint32_t place = 0; place < texts.size(); ++place) {
    places[texts[place].second] = place;
    file.item_labels.append(texts[place].first);
  }
  file.item_labels.flush();
  const auto place_of = [&](std::uint32_t item) { return places[ranks.rank(item)]; };
  transform_column(file.entries.items, 0, file.entries.size, space, place_of);
  items = {{}, true, {}, std::nullopt};
}

/// Returns the union of this worker's string ids in both files. Replaces the ids in the interactions of both files with
/// positions in that union.
LabelFile unify_label_numbers(Side side, SpilledRatings& file, SpilledRatings& more, const Workspace& space) {
  LabelSorter sorter(space);
  for (const SpilledRatings* one : {&file, &more})
    one->labels(side).for_each_block([&sorter](std::uint64_t, const LabelBlock& block) { sorter.add_run(block); });
  LabelFile all = sorter.merge();
  for (SpilledRatings* one : {&file, &more}) {
    const std::vector<std::uint32_t> places = locate_labels(all, one->labels(side));
    const auto place_of = [&places](std::uint32_t id) { return places[id]; };
    EntryFile& entries = one->entries;
    transform_column(side == Side::kUsers ? entries.users : entries.items, 0, entries.size, space, place_of);
  }
  return all;
}

}  // namespace

void append_spilled(SpilledRatings& file, SpilledRatings more, Workspace& space) {
  const data::Team& team = space.team();
  const auto needs_labels = [&](Side side) {
    const IdColumn& first = file.column(side);
    return first.is_label || more.column(side).is_label || first.first_index != more.column(side).first_index;
  };
  if (needs_labels(Side::kItems)) {
    for (SpilledRatings* one : {&file, &more}) make_item_labels(*one, space);
    file.item_labels = unify_label_numbers(Side::kItems, file, more, space);
  }
  if (needs_labels(Side::kUsers)) {
    if (!file.metadata.users.is_label) send_with_string_ids(file, nullptr, space);
    send_with_string_ids(more, &file.borders, space);
    file.user_labels = unify_label_numbers(Side::kUsers, file, more, space);
  } else {
    send_to_user_owners(more.entries, space, &file.borders);
  }
  const bool has_values = team.any(file.entries.values.exists()) && team.any(more.entries.values.exists());
  const bool has_times = team.any(file.entries.times.exists()) && team.any(more.entries.times.exists());
  space.for_each_batch(more.entries.size,
                       [&](EntryIndex begin, EntryIndex end) { file.entries.append(more.entries.read(begin, end)); });
  if (!has_values) file.entries.values.discard();
  if (!has_times) file.entries.times.discard();
  file.metadata.shape_users = std::max(file.metadata.shape_users, more.metadata.shape_users);
  file.metadata.shape_items = std::max(file.metadata.shape_items, more.metadata.shape_items);
  file.tables = file.tables + more.tables;
  space.plan_memory(file.tables, team.sum(file.entries.size));
}

}  // namespace concerto::spill
