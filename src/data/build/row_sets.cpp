// See row_sets.hpp.
#include "data/build/row_sets.hpp"

#include <algorithm>
#include <array>
#include <iterator>
#include <numeric>
#include <utility>

#include <fmt/format.h>

#include "base/system/pages.hpp"
#include "data/times/visits.hpp"

namespace concerto::builder {
namespace {

/// The rows of the ids that some interactions of this worker name. All workers must create it together.
struct NamedRows {
  NamedRows(const FileRows& own, const EntryColumns& entries)
      : user_ids(own.file->named_in(entries, Side::kUsers)),
        item_ids(own.file->named_in(entries, Side::kItems)),
        users(&user_ids.rows_in(*own.users)),
        items(&item_ids.rows_in(*own.items)) {}

  NamedIds user_ids;
  NamedIds item_ids;
  const RowLookup* users;
  const RowLookup* items;
};

template <class T>
void append_array_to(std::vector<T>& all, std::vector<T> more) {
  if (all.capacity() == 0) return all.swap(more);
  all.insert(all.end(), std::make_move_iterator(more.begin()), std::make_move_iterator(more.end()));
}

/// Counts the unknown users among `entries`, and notes their visits if there are times. `hashes` are those
/// of the users.
void note_unknown_users(const Triples& entries, const NamedRows& rows, const data::ColumnHashes& hashes,
                        HeldOut& result) {
  std::vector<EntryIndex> positions;
  for (EntryIndex i = 0; i < entries.size(); ++i) {
    if (rows.users->row(entries.users[i]) == kNoRow) positions.push_back(i);
  }
  std::ranges::stable_sort(positions, {}, [&](EntryIndex i) { return entries.users[i]; });
  std::vector<data::VisitEvent> events;
  for (std::size_t k = 0; k < positions.size(); ++k) {
    const EntryIndex i = positions[k];
    const std::uint32_t user = entries.users[i];
    if (!entries.times.empty())
      events.push_back({entries.times[i], entries.items[i], rows.items->row(entries.items[i]),
                        entries.values.empty() ? 1.0F : entries.values[i]});
    if (k + 1 < positions.size() && entries.users[positions[k + 1]] == user) continue;
    ++result.unknown_users;
    if (events.size() > 1) data::add_visit(hashes(user), events, result.visits);
    events.clear();
  }
}

/// Throws on all workers if one of them has refused a pair. `problem` is empty on the others.
void refuse_pair(std::array<std::uint32_t, 2> pair, const std::string& problem, const data::IdFormatter& id_text,
                 const data::Team& team) {
  const std::size_t first = team.min(problem.empty() ? team.size() : team.index());
  if (first == team.size()) return;
  pair = team.gather(pair)[first];
  const std::string user = id_text(Side::kUsers, pair[0]);
  const std::string item = id_text(Side::kItems, pair[1]);
  throw Error(ErrorCode::kBadInput, fmt::format("user {}, item {}{}", user, item, team.gather(problem)[first]),
              "data.duplicates");
}

/// Merges the `entries` of equal pairs by the ids of their file, so that a repeated one counts like a known one. They
/// go to `piece` in ascending order of those ids. All workers must call this together.
void merge_unknown(const Triples& entries, const Lines& file, const NamedRows& rows, const MergeRule& rule,
                   bool keeps_names, HeldOut& piece) {
  const auto key = [&](EntryIndex i) { return std::pair(entries.users[i], entries.items[i]); };
  std::vector<EntryIndex> positions(entries.size());
  std::iota(positions.begin(), positions.end(), 0);
  std::ranges::sort(positions, {}, [&](EntryIndex i) { return std::pair(key(i), i); });
  std::vector<UnknownEntry>& merged = piece.unknown;
  Triples ids;  // Those of `merged`.
  bool is_refused = false;
  for (std::size_t k = 0; k < positions.size() && !is_refused; ++k) {
    const EntryIndex i = positions[k];
    const float value = entries.values.empty() ? 1.0F : entries.values[i];
    const bool repeats = k > 0 && key(i) == key(positions[k - 1]);
    is_refused = repeats && rule.duplicates == Duplicates::kError;
    if (!repeats || rule.duplicates == Duplicates::kKeep) {
      merged.push_back({rows.users->row(entries.users[i]), rows.items->row(entries.items[i]), value});
      ids.users.push_back(entries.users[i]);
      ids.items.push_back(entries.items[i]);
    } else if (rule.use_values) {
      merged.back().value = rule.duplicates == Duplicates::kSum ? merged.back().value + value : value;
    }
  }
  refuse_pair(is_refused ? std::array{ids.users.back(), ids.items.back()} : std::array{kNoRow, kNoRow},
              is_refused ? " occurs more than once" : "", std::bind_front(&Lines::id_text, &file),
              file.workspace->team());
  if (!keeps_names) return;
  std::vector<std::string> users = file.id_texts(Side::kUsers, ids.users);
  std::vector<std::string> items = file.id_texts(Side::kItems, ids.items);
  for (std::size_t k = 0; k < merged.size(); ++k)
    piece.named_unknown.push_back({std::move(users[k]), std::move(items[k]), merged[k].value});
}

/// Gives `column` only the labels that it uses, and renumbers its values to match. All workers must call this together.
void attach_labels(IdColumn& column, const Lines& file, Side side, ThreadPool& pool) {
  if (!column.is_label) return;
  const IdRanks used = IdRanks::of(column.values, pool);
  for (std::uint32_t& value : column.values) value = used.rank(value);
  column.labels = file.id_texts(side, used.ids());
}

/// Sorts lines as `collect_lines` describes.
void sort_lines(Triples& lines, bool keeps_repeats) {
  const auto pair = [&lines](EntryIndex i) { return std::pair(lines.users[i], lines.items[i]); };
  std::vector<EntryIndex> order(lines.size());
  std::iota(order.begin(), order.end(), 0);
  std::ranges::stable_sort(order, {}, pair);
  if (!keeps_repeats) order.erase(std::ranges::unique(order, {}, pair).begin(), order.end());
  const auto reorder = [&order](auto& column) {
    const auto before = std::exchange(column, {});
    for (std::size_t k = 0; k < order.size() && !before.empty(); ++k) column.push_back(before[order[k]]);
  };
  reorder(lines.users);
  reorder(lines.items);
  reorder(lines.values);
  reorder(lines.times);
}

}  // namespace

EntryColumns RowSet::add(EntryColumns entries, const FileRows& own, const Workspace& space) {
  EntryColumns others(space);
  if (!space.team().any(entries.size > 0)) return others;
  const NamedRows rows(own, entries);
  space.run_batches_ordered(entries.size, [&](EntryIndex begin, EntryIndex end, ThreadPool& /*pool*/) {
    Triples batch = entries.take(begin, end);
    Triples in_ids;
    std::size_t kept = 0;
    for (std::size_t i = 0; i < batch.size(); ++i) {
      const RowIndex user = rows.users->row(batch.users[i]);
      const RowIndex item = rows.items->row(batch.items[i]);
      if (user != kNoRow && item != kNoRow) {
        if (!batch.values.empty()) batch.values[kept] = batch.values[i];
        if (!batch.times.empty()) batch.times[kept] = batch.times[i];
        batch.users[kept] = user;
        batch.items[kept++] = item;
        continue;
      }
      in_ids.users.push_back(batch.users[i]);
      in_ids.items.push_back(batch.items[i]);
      if (!batch.values.empty()) in_ids.values.push_back(batch.values[i]);
      if (!batch.times.empty()) in_ids.times.push_back(batch.times[i]);
    }
    truncate_array(batch.users, kept);
    truncate_array(batch.items, kept);
    truncate_array(batch.values, kept);
    truncate_array(batch.times, name == prepared::kInputPart ? kept : 0);
    return [&, in_rows = std::move(batch), in_ids = std::move(in_ids)]() mutable {
      known.append(std::move(in_rows));
      others.append(std::move(in_ids));
      return true;
    };
  });
  return others;
}

void RowSet::add_unknown(EntryColumns entries, const FileRows& own, bool keeps_names, prepared::HeldOutWriter* files,
                         const Workspace& space) {
  const data::Team& team = space.team();
  if (!team.any(entries.size > 0)) return;
  own.file->send_to_user_owners(entries);
  const NamedRows rows(own, entries);
  const bool has_times = team.any(entries.times.exists());
  Buckets users = bucket_by_user(entries, space);
  const data::ColumnHashes hashes =
      has_times ? own.file->hashes(Side::kUsers, rows.user_ids) : data::ColumnHashes(IdColumn());
  for (std::size_t bucket = 0, count = team.max(users.size()); bucket < count; ++bucket) {
    const Triples batch = bucket < users.size() ? users.take(bucket) : Triples();
    note_unknown_users(batch, rows, hashes, result);
    data::keep_sample_of_visits(result.visits);
    HeldOut piece;
    merge_unknown(batch, *own.file, rows, rule, keeps_names, piece);
    unknown += piece.unknown.size();
    result.merged += batch.size() - piece.unknown.size();
    if (files != nullptr) {
      files->append_unknown(piece);
    } else {
      append_array_to(result.unknown, std::move(piece.unknown));
      append_array_to(result.named_unknown, std::move(piece.named_unknown));
    }
  }
  if (files != nullptr) files->unknown_users = result.unknown_users;
  data::keep_sample_of_visits(result.visits, team);
  unknown = team.sum(unknown);
}

void RowSet::keep(CompressedMatrix rows, std::vector<std::int64_t> more_times) {
  append_array_to(times, std::move(more_times));
  CompressedMatrix& all = result.known;
  for (EntryIndex& offset : rows.offsets) offset += all.columns.size();
  if (!all.offsets.empty()) all.offsets.pop_back();
  append_array_to(all.offsets, std::move(rows.offsets));
  append_array_to(all.columns, std::move(rows.columns));
  append_array_to(all.values, std::move(rows.values));
  all.rows += rows.rows;
  all.column_count = rows.column_count;
}

RawRatings collect_lines(EntryColumns entries, const Lines& file, bool keeps_repeats, bool wants_them,
                         const Workspace& space) {
  const data::Team& team = space.team();
  if (!team.any(entries.size > 0)) return {};
  file.send_to_user_owners(entries);
  Triples lines = entries.take(0, entries.size);
  sort_lines(lines, keeps_repeats);
  data::Message own;
  append_fields(own, lines.users, lines.items, lines.values, lines.times);
  lines = {};
  std::vector<data::Message> messages;
  for (const int wants : team.gather(wants_them ? 1 : 0)) messages.push_back(wants != 0 ? own : data::Message());
  for (const data::Message& message : team.exchange(std::move(messages))) {
    if (message.empty()) continue;
    Triples more;
    RecordDecoder(message).read_trusted(more.users, more.items, more.values, more.times);
    append_array_to(lines.users, std::move(more.users));
    append_array_to(lines.items, std::move(more.items));
    append_array_to(lines.values, std::move(more.values));
    append_array_to(lines.times, std::move(more.times));
  }
  RawRatings pairs;
  pairs.users = file.metadata.users;
  pairs.items = file.metadata.items;
  pairs = as_ratings(std::move(lines), std::move(pairs));
  attach_labels(pairs.users, file, Side::kUsers, space.pool());
  attach_labels(pairs.items, file, Side::kItems, space.pool());
  return pairs;
}

void UserSorter::group(std::span<RowSet> sets, data::PairWeightCapping* saturation) const {
  std::vector<EntryColumns*> entries;
  for (RowSet& set : sets) {
    send_to_owners(*entries.emplace_back(&set.known), Side::kUsers, owners_.borders, *space_);
    set.gains_values = set.rule.use_values && set.rule.duplicates == Duplicates::kSum &&
                       !space_->team().any(set.known.values.exists());
  }
  std::vector<Buckets> buckets = bucket_by_id(entries, Side::kUsers, IdRanks::of_range(owners_.own), *space_);
  for (std::size_t k = 0; k < sets.size(); ++k) {
    sets[k].buckets = std::move(buckets[k]);
    sets[k].known.clear();
  }
  if (space_->is_spilling()) release_freed_memory();
  for (RowSet& set : sets) survey(set, std::exchange(saturation, nullptr));
}

void UserSorter::for_each_bucket(const RowSet& set,
                                 const std::function<Workspace::OrderedStep(std::size_t, ThreadPool&)>& work) const {
  const Buckets& buckets = set.buckets.value();
  std::array<RowIndex, 2> pair{};
  std::string problem;
  try {
    space_->run_ordered(buckets.size(), buckets.capacity(), work, "sorting the interactions by user");
  } catch (const PairError& error) {
    pair = {error.row, error.column};
    problem = error.message();
  }
  refuse_pair(pair, problem, row_text_, space_->team());
}

GroupedEntries UserSorter::merge(RowSet& set, std::size_t bucket, ThreadPool& pool) const {
  GroupedEntries grouped;
  if (set.surveyed) {
    grouped = *std::exchange(set.surveyed, std::nullopt);
  } else {
    Buckets& buckets = set.buckets.value();
    const RowIndex first = owners_.own.begin + buckets.keys(bucket).begin;
    Triples batch = buckets.take(bucket);
    for (std::size_t i = 0; first > 0 && i < batch.size(); ++i) batch.users[i] -= first;
    grouped =
        group_by_row({std::move(batch.users), std::move(batch.items), std::move(batch.values), std::move(batch.times)},
                     buckets.keys(bucket).size(), items_, pool);
    if (set.rule.keeps_places) grouped.times.places = large_array<std::uint32_t>(grouped.times.times.size(), pool);
    if (space_->is_spilling()) grouped.spare = {};
    try {
      (void)sort_and_merge(grouped, set.rule, pool);
    } catch (PairError& error) {
      error.row += first;
      throw;
    }
  }
  if (set.gains_values) grouped.matrix.values.resize(grouped.matrix.columns.size(), 1.0F);
  return grouped;
}

void UserSorter::survey(RowSet& set, data::PairWeightCapping* saturation) const {
  const bool may_gain_values = std::exchange(set.gains_values, false);
  if (!may_gain_values && saturation == nullptr) return;
  bool has_sums = false;
  for_each_bucket(set, [&](std::size_t bucket, ThreadPool& pool) {
    return [&, merged = merge(set, bucket, pool)]() mutable {
      has_sums = has_sums || !merged.matrix.values.empty();
      if (saturation != nullptr) saturation->survey_sums(merged.matrix.view());
      if (set.buckets->size() == 1) set.surveyed = std::move(merged);
      return saturation != nullptr || !has_sums;
    };
  });
  set.gains_values = may_gain_values && space_->team().any(has_sums);
}

}  // namespace concerto::builder
