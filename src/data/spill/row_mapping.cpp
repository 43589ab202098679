// See row_mapping.hpp.
#include "data/spill/row_mapping.hpp"

#include <algorithm>
#include <array>
#include <limits>
#include <utility>

#include "data/build/held_out.hpp"
#include "data/build/row_assignment.hpp"
#include "data/build/split.hpp"
#include "data/pair_sample.hpp"
#include "data/spill/buckets.hpp"
#include "data/times/visits.hpp"

namespace concerto::spill {
namespace {

PairSample sample_of_batch(std::span<const std::uint32_t> users, std::span<const std::uint32_t> items,
                           const IdHashes& hashes) {
  PairSample sample;
  std::uint64_t limit = std::numeric_limits<std::uint64_t>::max();
  for (std::size_t k = 0; k < users.size(); ++k) {
    const std::uint64_t hash = data::hash_of_pair(hashes.users(users[k]), hashes.items(items[k]));
    if (hash > limit) continue;
    sample.lowest.push_back(hash);
    if (sample.lowest.size() < 2 * PairSample::kMost) continue;
    sample = sample_of_all(std::span(&sample, 1));
    if (sample.lowest.size() == PairSample::kMost) limit = sample.lowest.back();
  }
  return sample;
}

/// Loads only the labels that `column` uses, and renumbers its values to match.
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

PairSample replace_ids_with_rows(EntryFile& entries, const FileRows& rows, const Workspace& space) {
  const IdHashes hashes(rows.file->hashes(Side::kUsers), rows.file->hashes(Side::kItems));
  PairSample own;
  space.run_batches_ordered(entries.size, [&](EntryIndex begin, EntryIndex end) {
    ThreadPool alone(1);
    std::vector<std::uint32_t> users = entries.users.read(begin, end);
    std::vector<std::uint32_t> items = entries.items.read(begin, end);
    PairSample sample = sample_of_batch(users, items, hashes);
    replace_by_rows(users, *rows.users, alone);
    replace_by_rows(items, *rows.items, alone);
    entries.write(begin, {users, items, {}, {}});
    return [&own, sample = std::move(sample)] {
      own = sample_of_all(std::array{own, sample});
      return true;
    };
  });
  std::vector<PairSample> all;
  for (std::vector<std::uint64_t>& lowest : space.team().gather(own.lowest)) all.push_back({std::move(lowest)});
  return sample_of_all(all);
}

void split_known_and_unknown(const EntryFile& entries, const FileRows& rows, EntryFile& known, EntryFile& unknown,
                             const Workspace& space, bool skips_shown) {
  space.run_batches_ordered(entries.size, [&](EntryIndex begin, EntryIndex end) {
    const Triples batch = entries.read(begin, end);
    Triples in_rows;
    Triples in_ids;
    for (std::size_t i = 0; i < batch.size(); ++i) {
      if (skips_shown && !batch.values.empty() && EventWeights::is_shown(batch.values[i])) continue;
      const RowIndex user = rows.users->row(batch.users[i]);
      const RowIndex item = rows.items->row(batch.items[i]);
      const bool is_known = user != kNoRow && item != kNoRow;
      Triples& target = is_known ? in_rows : in_ids;
      target.users.push_back(is_known ? user : batch.users[i]);
      target.items.push_back(is_known ? item : batch.items[i]);
      if (!batch.values.empty()) target.values.push_back(batch.values[i]);
      if (!batch.times.empty() && !is_known) target.times.push_back(batch.times[i]);
    }
    return [&, in_rows = std::move(in_rows), in_ids = std::move(in_ids)] {
      known.append(in_rows);
      unknown.append(in_ids);
      return true;
    };
  });
}

EntryIndex merge_unknown_entries(const EntryFile& entries, const FileRows& rows, const DatasetOptions& options,
                                 prepared::HeldOutWriter& files, std::vector<VisitEntry>& visits,
                                 const Workspace& space) {
  const Buckets buckets = bucket_by_user(entries, space);
  const auto id_text = std::bind_front(&SpilledRatings::id_text, rows.file);
  std::optional<data::ColumnHashes> hashes;
  if (entries.times.exists()) hashes = rows.file->hashes(Side::kUsers);
  EntryIndex left = 0;
  for (std::size_t bucket = 0; bucket < buckets.size(); ++bucket) {
    HeldOutSource source{buckets.read(bucket), rows.users, rows.items, 0, 0, id_text, options.names_unknown};
    if (hashes) source.user_hashes = &*hashes;
    const HeldOut piece = make_held_out(std::move(source), {options.duplicates, options.use_values, {}}, space.pool());
    left += piece.unknown.size();
    files.append_unknown(piece);
    visits.insert(visits.end(), piece.visits.begin(), piece.visits.end());
    data::keep_sample_of_visits(visits);
  }
  data::keep_sample_of_visits(visits, space.team());
  return space.team().sum(left);
}

RawRatings collect_pairs(const EntryFile& entries, const SpilledRatings& file, bool wants_them,
                         const Workspace& space) {
  const data::Team& team = space.team();
  RawRatings pairs;
  pairs.users = file.metadata.users;
  pairs.items = file.metadata.items;
  pairs.users.values = entries.users.read(0, entries.size);
  pairs.items.values = entries.items.read(0, entries.size);
  sort_distinct_pairs(pairs);
  attach_labels(pairs.users, file.user_labels, space.pool());
  const auto labels_before = static_cast<std::uint32_t>(team.sum_before(pairs.users.labels.size()));
  for (std::uint32_t& user : pairs.users.values) user += labels_before;

  data::Message own;
  append_fields(own, std::exchange(pairs.users.values, {}), std::exchange(pairs.items.values, {}));
  for (const std::string& label : std::exchange(pairs.users.labels, {})) append_fields(own, label);
  std::vector<data::Message> messages;
  for (const int wants : team.gather(wants_them ? 1 : 0)) messages.push_back(wants != 0 ? own : data::Message());
  for (const data::Message& message : team.exchange(std::move(messages))) {
    if (message.empty()) continue;
    RecordDecoder reader(message);
    for (IdColumn* column : {&pairs.users, &pairs.items}) {
      std::vector<std::uint32_t> more;
      reader.read_trusted(more);
      column->values.insert(column->values.end(), more.begin(), more.end());
    }
    while (!reader.is_at_end()) reader.read_trusted(pairs.users.labels.emplace_back());
  }
  attach_labels(pairs.items, file.item_labels, space.pool());
  return pairs;
}

std::vector<std::string> filtered_items(const EntryFile& dropped, const SpilledRatings& file, const SpilledIds& items,
                                        const Workspace& space) {
  std::vector<std::string> ids;
  for (const std::uint32_t id : distinct_ids(dropped.items, dropped.size, space, space.team())) {
    if (!items.is_used(id)) ids.push_back(file.id_text(Side::kItems, id));
  }
  std::ranges::sort(ids);
  return ids;
}

}  // namespace concerto::spill
