// See unknown_entries.hpp.
#include "data/spill/assembly/unknown_entries.hpp"

#include <algorithm>
#include <utility>

#include "data/dataset/held_out.hpp"
#include "data/spill/buckets.hpp"

namespace concerto::spill {
namespace {

struct UnknownPiece {
  HeldOut part;
  data::Message names;
  void fields(const auto& visit) { visit(part.unknown, part.unknown_users, names); }
};

struct PairPiece {
  std::vector<std::uint32_t> users;
  std::vector<std::uint32_t> items;
  void fields(const auto& visit) { visit(users, items); }
};

/// Gives the column just the labels that it uses.
void attach_labels(IdColumn& column, const LabelFile& labels, ThreadPool& pool) {
  if (!column.is_label || column.values.empty()) return;
  const IdRanks used = IdRanks::of(column.values, pool);
  for (std::uint32_t& value : column.values) value = used.rank(value);
  column.labels.clear();
  labels.for_each([&](std::uint32_t position, std::string_view label) {
    if (used.rank(position) != kNoRow) column.labels.emplace_back(label);
  });
}

}  // namespace

void divide_by_rows(const EntryFile& entries, const FileRows& rows, EntryFile& known, KeyCounts& counts,
                    EntryFile& unknown, const Workspace& space) {
  space.batches_in_lanes(entries.size, [&](EntryIndex begin, EntryIndex end) {
    const Triples batch = entries.read(begin, end);
    Triples in_rows;
    Triples in_ids;
    for (std::size_t i = 0; i < batch.size(); ++i) {
      const RowIndex user = rows.users->row(batch.users[i]);
      const RowIndex item = rows.items->row(batch.items[i]);
      const bool is_known = user != kNoRow && item != kNoRow;
      Triples& target = is_known ? in_rows : in_ids;
      target.users.push_back(is_known ? user : batch.users[i]);
      target.items.push_back(is_known ? item : batch.items[i]);
      if (!batch.values.empty()) target.values.push_back(batch.values[i]);
    }
    return [&, in_rows = std::move(in_rows), in_ids = std::move(in_ids)] {
      for (const RowIndex user : in_rows.users) counts.add(user);
      known.append(in_rows);
      unknown.append(in_ids);
      return true;
    };
  });
}

EntryIndex merge_unknown_entries(const EntryFile& entries, const FileRows& rows, const DatasetOptions& options,
                                 const std::function<void(HeldOut&)>& write, const Workspace& space) {
  const Buckets buckets = gather_users(entries, space);
  const auto id_text = std::bind_front(&SpilledRatings::id_text, rows.file);
  EntryIndex left = 0;
  for (std::size_t round = 0; round < buckets.rounds(); ++round) {
    HeldOutSource source{
        buckets.read(buckets.own(round)), rows.users, rows.items, 0, 0, id_text, options.names_unknown};
    UnknownPiece own{make_held_out(std::move(source), {options.duplicates, options.use_values, {}}, space.pool()), {}};
    left += own.part.unknown.size();
    for (const NamedEntry& entry : std::exchange(own.part.named_unknown, {}))
      data::pack(own.names, entry.user, entry.item, entry.value);
    space.deliver<UnknownPiece>(own, [&write](UnknownPiece& piece) {
      for (data::MessageReader reader(piece.names); !reader.is_at_end();) {
        NamedEntry& entry = piece.part.named_unknown.emplace_back();
        reader.read(entry.user, entry.item, entry.value);
      }
      write(piece.part);
    });
  }
  return space.team().sum(left);
}

RawRatings collect_pairs(const EntryFile& entries, const SpilledRatings& file, const Workspace& space) {
  RawRatings pairs;
  pairs.users = file.about.users;
  pairs.items = file.about.items;
  space.for_each_batch(space.team().most(entries.size), [&](EntryIndex begin, EntryIndex end) {
    end = std::min(end, entries.size);
    PairPiece own{entries.users.read(std::min(begin, end), end), entries.items.read(std::min(begin, end), end)};
    space.deliver<PairPiece>(own, [&pairs](PairPiece& piece) {
      pairs.users.values.insert(pairs.users.values.end(), piece.users.begin(), piece.users.end());
      pairs.items.values.insert(pairs.items.values.end(), piece.items.begin(), piece.items.end());
    });
  });
  sort_distinct_pairs(pairs);
  attach_labels(pairs.users, file.user_labels, space.pool());
  attach_labels(pairs.items, file.item_labels, space.pool());
  return pairs;
}

std::vector<std::string> filtered_items(const EntryFile& dropped, const SpilledRatings& file, const SpilledIds& items,
                                        const Workspace& space) {
  std::vector<std::string> ids;
  for (const std::uint32_t id : distinct_ids(dropped.items, dropped.size, space)) {
    const RowIndex row = items.lookup().row(id);
    if (row == kNoRow || items.counts()[row] == 0) ids.push_back(file.id_text(Side::kItems, id));
  }
  std::ranges::sort(ids);
  return ids;
}

}  // namespace concerto::spill
