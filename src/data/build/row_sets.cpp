// See row_sets.hpp.
#include "data/build/row_sets.hpp"

#include <algorithm>
#include <iterator>
#include <numeric>
#include <utility>

#include <fmt/format.h>

#include "base/system/pages.hpp"
#include "data/times/visits.hpp"

namespace concerto::builder {
namespace {

template <class T>
void append_array_to(std::vector<T>& all, std::vector<T> more) {
  if (all.capacity() == 0) return all.swap(more);
  all.insert(all.end(), std::make_move_iterator(more.begin()), std::make_move_iterator(more.end()));
}

/// Counts the unknown users among `entries`, and notes their visits if there are times. `hashes` are those
/// of the users.
void note_unknown_users(const Triples& entries, const FileRows& rows, const data::ColumnHashes& hashes,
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

/// Merges the `entries` of equal pairs by the ids of their file, so that a repeated one counts like a known one. They
/// go to `piece` in ascending order of those ids.
void merge_unknown(const Triples& entries, const FileRows& rows, const MergeRule& rule, bool keeps_names,
                   HeldOut& piece) {
  const auto key = [&](EntryIndex i) { return std::pair(entries.users[i], entries.items[i]); };
  const auto named = [&](EntryIndex i) {
    return NamedEntry{rows.file->id_text(Side::kUsers, entries.users[i]),
                      rows.file->id_text(Side::kItems, entries.items[i])};
  };
  std::vector<EntryIndex> positions(entries.size());
  std::iota(positions.begin(), positions.end(), 0);
  std::ranges::sort(positions, {}, [&](EntryIndex i) { return std::pair(key(i), i); });
  std::vector<UnknownEntry>& merged = piece.unknown;
  for (std::size_t k = 0; k < positions.size(); ++k) {
    const EntryIndex i = positions[k];
    const float value = entries.values.empty() ? 1.0F : entries.values[i];
    const bool repeats = k > 0 && key(i) == key(positions[k - 1]);
    if (repeats && rule.duplicates == Duplicates::kError) {
      throw Error(ErrorCode::kBadInput,
                  fmt::format("user {}, item {} occurs more than once", named(i).user, named(i).item),
                  "data.duplicates");
    }
    if (!repeats || rule.duplicates == Duplicates::kKeep) {
      merged.push_back({rows.users->row(entries.users[i]), rows.items->row(entries.items[i]), value});
      if (keeps_names) piece.named_unknown.push_back(named(i));
    } else if (rule.use_values) {
      merged.back().value = rule.duplicates == Duplicates::kSum ? merged.back().value + value : value;
    }
    if (keeps_names) piece.named_unknown.back().value = merged.back().value;
  }
}

}  // namespace

EntryColumns RowSet::add(EntryColumns entries, const FileRows& rows, const Workspace& space) {
  EntryColumns others(space);
  space.run_batches_ordered(entries.size, [&](EntryIndex begin, EntryIndex end, ThreadPool& /*pool*/) {
    Triples batch = entries.take(begin, end);
    Triples in_ids;
    std::size_t kept = 0;
    for (std::size_t i = 0; i < batch.size(); ++i) {
      const RowIndex user = rows.users->row(batch.users[i]);
      const RowIndex item = rows.items->row(batch.items[i]);
      if (user != kNoRow && item != kNoRow) {
        if (!batch.values.empty()) batch.values[kept] = batch.values[i];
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
    batch.times = std::vector<std::int64_t>();
    return [&, in_rows = std::move(batch), in_ids = std::move(in_ids)]() mutable {
      known.append(std::move(in_rows));
      others.append(std::move(in_ids));
      return true;
    };
  });
  return others;
}

void RowSet::add_unknown(EntryColumns entries, const FileRows& rows, bool keeps_names, prepared::HeldOutWriter* files,
                         const Workspace& space) {
  const bool has_times = entries.times.exists();
  Buckets users = bucket_by_user(entries, space);
  const data::ColumnHashes hashes = has_times ? rows.file->hashes(Side::kUsers) : data::ColumnHashes(IdColumn());
  for (std::size_t bucket = 0; bucket < users.size(); ++bucket) {
    const Triples batch = users.take(bucket);
    note_unknown_users(batch, rows, hashes, result);
    data::keep_sample_of_visits(result.visits);
    HeldOut piece;
    merge_unknown(batch, rows, rule, keeps_names, piece);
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
  data::keep_sample_of_visits(result.visits, space.team());
  unknown = space.team().sum(unknown);
}

void RowSet::keep(CompressedMatrix rows) {
  CompressedMatrix& all = result.known;
  for (EntryIndex& offset : rows.offsets) offset += all.columns.size();
  if (!all.offsets.empty()) all.offsets.pop_back();
  append_array_to(all.offsets, std::move(rows.offsets));
  append_array_to(all.columns, std::move(rows.columns));
  append_array_to(all.values, std::move(rows.values));
  all.rows += rows.rows;
  all.column_count = rows.column_count;
}

UserSorter::UserSorter(RowIndex users, RowIndex items, data::IdFormatter row_text, const Workspace& space)
    : items_(items),
      row_text_(std::move(row_text)),
      space_(&space),
      // The users are in random order, so all chunks of user rows are assumed to be the same amount of work.
      owners_(
          Side::kUsers, users, [](RowRange) { return EntryIndex{2}; }, space) {}

void UserSorter::group(std::span<RowSet> sets, data::PairWeightCapping* saturation) const {
  std::vector<EntryColumns*> entries;
  for (RowSet& set : sets) {
    owners_.send(*entries.emplace_back(&set.known));
    set.gains_values = set.rule.use_values && set.rule.duplicates == Duplicates::kSum &&
                       !space_->team().any(set.known.values.exists());
  }
  const RowRange own = owners_.own_rows();
  std::vector<Buckets> buckets = bucket_by_user(entries, IdRanks::all_below(own.size()), own.begin, *space_);
  for (std::size_t k = 0; k < sets.size(); ++k) {
    sets[k].buckets = std::move(buckets[k]);
    sets[k].known.clear();
  }
  if (space_->is_spilling()) release_freed_memory();
  for (RowSet& set : sets) survey(set, std::exchange(saturation, nullptr));
}

/// Makes an extra pass that sums the repeated pairs, if a later step must know about them before its first bucket.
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

void UserSorter::for_each_bucket(const RowSet& set,
                                 const std::function<Workspace::OrderedStep(std::size_t, ThreadPool&)>& work) const {
  const data::Team& team = space_->team();
  const Buckets& buckets = set.buckets.value();
  std::optional<RowIndex> own;
  std::string message;
  try {
    space_->run_ordered(buckets.size(), buckets.capacity(), work, "sorting the interactions by user");
  } catch (const PairError& error) {
    own = error.row;
    message = fmt::format(", item {}{}", row_text_(Side::kItems, error.column), error.message());
  }
  // The id of the user may be stored on another worker.
  const std::optional<RowIndex> user = team.first_present(own);
  if (!user) return;
  message = std::ranges::max(team.gather(own == user ? message : ""));
  throw Error(ErrorCode::kBadInput, "user " + row_text_(Side::kUsers, *user) + message, "data.duplicates");
}

GroupedEntries UserSorter::merge(RowSet& set, std::size_t bucket, ThreadPool& pool) const {
  GroupedEntries grouped;
  if (set.surveyed) {
    grouped = *std::exchange(set.surveyed, std::nullopt);
  } else {
    Buckets& buckets = set.buckets.value();
    const RowIndex first = owners_.own_rows().begin + buckets.keys(bucket).begin;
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

}  // namespace concerto::builder
