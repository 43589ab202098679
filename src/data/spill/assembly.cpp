// The steps of build_dataset behind the split, a bucket at a time (see assembly.hpp).
#include "data/spill/assembly.hpp"

#include <algorithm>
#include <utility>

#include "concerto/base/pages.hpp"

#include "data/dataset/held_out.hpp"
#include "data/dataset/row_assignment.hpp"
#include "data/dataset/split.hpp"

namespace concerto::spill {
namespace {

/// Rows of a bucket, counted from its first one.
GroupedEntries group_bucket(RowEntries entries, RowRange rows, RowIndex columns, ThreadPool& pool) {
  for (RowIndex& row : entries.rows) row -= rows.begin;
  return group_stably(std::move(entries), rows.size(), columns, pool);
}

/// The entries of users from row `first` on.
Buckets::Dealt deal_to_items(CompressedMatrix& by_user, RowIndex first, const Buckets& items) {
  Triples lent{{}, std::move(by_user.columns), std::move(by_user.values), {}};
  lent.users.reserve(lent.items.size());
  for (RowIndex row = 0; row < by_user.rows; ++row) lent.users.resize(by_user.offsets[row + 1], first + row);
  Buckets::Dealt dealt = items.deal(lent, lent.items);
  by_user.columns = std::move(lent.items);
  by_user.values = std::move(lent.values);
  return dealt;
}

void widen_extremes(std::vector<float>& extremes, std::span<const float> values) {
  if (values.empty()) return;
  float low = extremes.empty() ? values.front() : extremes.front();
  float high = extremes.empty() ? values.front() : extremes.back();
  for (const float value : values) {
    low = std::min(low, value);
    high = std::max(high, value);
  }
  extremes = {low, high};
}

}  // namespace

Assembly::Assembly(const std::filesystem::path& directory, const SpilledRatings& file, Selection training,
                   const DatasetOptions& options, const Workspace& space)
    : space_(&space),
      options_(options),
      is_split_(training.held_out.size > 0),
      train_(std::move(training.kept)),
      users_(Side::kUsers, file, train_, options, space),
      items_(Side::kItems, file, train_, options, space),
      writer_(directory, users_.image(), items_.image(), space.key()),
      test_(space.place()) {
  facts_.counts = training.counts;
  if (is_split_) take_test(std::move(training.held_out), file, users_.lookup(), items_.lookup());
}

void Assembly::add_test(SpilledRatings file) {
  const RowLookup users = users_.look_up(file);
  const RowLookup items = items_.look_up(file);
  DatasetOptions options = options_;
  options.min_item_entries = 1;
  options.keep_times = false;
  options.outliers = OutlierAction::kKeep;
  if (!file.entries.values.is_there()) options.accept_all_values();
  Selection selected = select_entries(file, options, std::nullopt, *space_);
  if (selected.kept.size == 0) throw all_values_dropped("all interactions in the held-out file", options);
  test_facts_.user_ids = users_.match_of(users);
  test_facts_.item_ids = items_.match_of(items);
  test_facts_.not_positive = selected.counts.not_positive;
  take_test(std::move(selected.kept), file, users, items);
}

void Assembly::add_test(const SpilledPreparation::MakeTest& make) {
  HeldOut part = make(users_.id_map(), items_.id_map());
  writer_.test().append(0, part.known.view());
  writer_.append_unknown(part.unknown, part.unknown_users);
  test_facts_ = {part.unknown.size(), 0, 0, 0, part.user_ids, part.item_ids, part.not_positive};
  made_test_ = std::move(part.known);
}

/// Known entries wait for their users' training entries; the others are written now.
void Assembly::take_test(EntryFile entries, const SpilledRatings& file, const RowLookup& users,
                         const RowLookup& items) {
  test_counts_ = KeyCounts(users_.size());
  EntryFile unknown(space_->place());
  space_->for_each_batch(entries.size, [&](EntryIndex begin, EntryIndex end) {
    const Triples batch = entries.read(begin, end);
    Triples in_rows;
    Triples in_ids;
    for (std::size_t i = 0; i < batch.size(); ++i) {
      const RowIndex user = users.row(batch.users[i]);
      const RowIndex item = items.row(batch.items[i]);
      const bool is_known = user != kNoRow && item != kNoRow;
      Triples& target = is_known ? in_rows : in_ids;
      target.users.push_back(is_known ? user : batch.users[i]);
      target.items.push_back(is_known ? item : batch.items[i]);
      if (!batch.values.empty()) target.values.push_back(batch.values[i]);
      if (is_known) test_counts_.add(user);
    }
    test_.append(in_rows);
    unknown.append(in_ids);
  });
  entries.clear();
  write_unknown(unknown, file, users, items);
}

void Assembly::write_unknown(const EntryFile& entries, const SpilledRatings& file, const RowLookup& users,
                             const RowLookup& items) {
  const Buckets buckets = gather_users(entries, *space_);
  const auto pair_text = [&](std::uint32_t user, std::uint32_t item) {
    return "user " + file.id_text(Side::kUsers, user) + ", item " + file.id_text(Side::kItems, item);
  };
  for (std::size_t bucket = 0; bucket < buckets.size(); ++bucket) {
    Triples batch = buckets.read(bucket);
    HeldOutSource source{
        std::move(batch.users), std::move(batch.items), std::move(batch.values), &users, &items, 0, 0, pair_text};
    const HeldOut part =
        make_held_out(std::move(source), {options_.duplicates, options_.use_values, {}}, space_->pool());
    writer_.append_unknown(part.unknown, part.unknown_users);
    test_facts_.entries += part.unknown.size();
    if (is_split_) facts_.counts.held_out_merged += part.merged;
  }
}

GroupedEntries Assembly::merge(const Buckets& users, std::size_t bucket, bool needs_values, ThreadPool& pool) const {
  const RowRange rows = users.keys(bucket);
  Triples batch = users.read(bucket);
  GroupedEntries grouped =
      group_bucket({std::move(batch.users), std::move(batch.items), std::move(batch.values), std::move(batch.times)},
                   rows, items_.size(), pool);
  grouped.times.places.resize(grouped.times.times.size());
  const auto pair_text = [&](RowIndex user, RowIndex item) {
    return "user " + users_.text(rows.begin + user) + ", item " + items_.text(item);
  };
  (void)sort_and_merge(grouped, {options_.duplicates, options_.use_values, pair_text}, pool);
  if (needs_values) grouped.matrix.values.resize(grouped.matrix.columns.size(), 1.0F);
  return grouped;
}

bool Assembly::gains_values(const Buckets& users) const {
  if (users.has_values() || !options_.use_values || options_.duplicates != Duplicates::kSum) return false;
  for (std::size_t bucket = 0; bucket < users.size(); ++bucket) {
    if (!merge(users, bucket, false, space_->pool()).matrix.values.empty()) return true;
  }
  return false;
}

void Assembly::note_test(const CompressedRows& test, const CompressedRows& train) {
  for (RowIndex row = 0; row < test.rows; ++row) {
    test_facts_.known += test.count(row);
    test_facts_.entries += test.count(row);
    for (const float value : test.row_values(row)) test_facts_.dislikes += value <= 0.0F ? 1 : 0;
    if (is_split_) continue;
    for (const RowIndex item : test.row_columns(row)) {
      test_facts_.trained += std::ranges::binary_search(train.row_columns(row), item) ? 1 : 0;
    }
  }
}

void Assembly::write_test(CompressedMatrix test, RowIndex first, EntryIndex unmerged, const CompressedRows& train) {
  HeldOut part{std::move(test), {}};
  if (is_split_) {
    facts_.counts.held_out_merged += unmerged - part.entries();
    if (options_.duplicates != Duplicates::kKeep && !options_.keeps_repeats)
      facts_.counts.held_out_known += drop_known_pairs(part, train);
  }
  note_test(part.known.view(), train);
  writer_.test().append(first, part.known.view());
}

/// False where it stopped at a repeated pair.
bool Assembly::write_users(Buckets& items, bool stops_at_repeat) {
  const bool has_test = test_counts_.size() > 0;
  const CountOf in_train = [this](RowIndex user) { return users_.counts()[user]; };
  const CountOf in_test = [&](RowIndex user) { return has_test ? test_counts_[user] : 0; };
  const CountOf in_both = [&](RowIndex user) { return in_train(user) + in_test(user); };
  const EntryIndex most = std::max(space_->batch(), most_entries(users_.size(), in_both));
  space_->require_user(most);
  const std::vector<RowRange> ranges = cut_keys(users_.size(), in_both, space_->batch());

  Buckets train(ranges, in_train, *space_);
  train.add_all(train_, [this](Triples& batch, ThreadPool& pool) {
    replace_by_rows(batch.users, users_.lookup(), pool);
    replace_by_rows(batch.items, items_.lookup(), pool);
    return batch.users;
  });
  train_.clear();
  Buckets test(has_test ? ranges : std::vector<RowRange>(), in_test, *space_);
  test.add_all(test_, [](const Triples& batch, ThreadPool&) { return batch.users; });
  test_.clear();
  release_freed_memory();

  const bool train_gains = gains_values(train);
  const bool test_gains = gains_values(test);
  BuildCounts& counts = facts_.counts;
  return space_->in_lanes(train.size(), most, [&](std::size_t bucket, ThreadPool& pool) {
    GroupedEntries merged = merge(train, bucket, train_gains, pool);
    CompressedMatrix held_out = test.size() > 0 ? merge(test, bucket, test_gains, pool).matrix : CompressedMatrix{};
    Buckets::Dealt dealt = deal_to_items(merged.matrix, ranges[bucket].begin, items);
    return [&, bucket, merged = std::move(merged), held_out = std::move(held_out), dealt = std::move(dealt)]() mutable {
      const RowRange rows = ranges[bucket];
      const CompressedRows view = merged.matrix.view();
      counts.merged_duplicates += train.entries(bucket) - view.entries();
      if (test.size() > 0) write_test(std::move(held_out), rows.begin, test.entries(bucket), view);
      if (const CompressedRows made = made_test_.view(); made.rows > 0) {
        note_test({rows.size(), made.column_count, made.offsets.subspan(rows.begin), made.columns, made.values}, view);
      }
      widen_extremes(facts_.extremes, view.values);
      writer_.by_user().append(rows.begin, view, merged.times);
      items.add(dealt);
      return !stops_at_repeat || counts.merged_duplicates + counts.held_out_merged + counts.held_out_known == 0;
    };
  });
}

void Assembly::write_items(const Buckets& items) {
  struct Batch {
    std::size_t bucket;
    EntryIndex begin;
    EntryIndex end;
  };
  std::vector<Batch> batches;  // a bucket that has several is a single item
  for (std::size_t bucket = 0; bucket < items.size(); ++bucket) {
    if (items.entries(bucket) == 0) batches.push_back({bucket, 0, 0});
    space_->for_each_batch(items.entries(bucket), [&](EntryIndex begin, EntryIndex end) {
      batches.push_back({bucket, begin, end});
    });
  }
  space_->in_lanes(batches.size(), space_->batch(), [&](std::size_t number, ThreadPool& pool) {
    const Batch& batch = batches[number];
    const RowRange rows = items.keys(batch.bucket);
    Triples read = items.read(batch.bucket, batch.begin, batch.end);
    RowEntries entries{std::move(read.items), std::move(read.users), std::move(read.values), {}};
    return [this, rows, grouped = group_bucket(std::move(entries), rows, users_.size(), pool)] {
      writer_.by_item().append(rows.begin, grouped.matrix.view());
      return true;
    };
  });
}

std::optional<PreparedFacts> Assembly::write(bool stops_at_repeat) {
  release_freed_memory();
  {  // its files are gone before the disk is waited for
    const CountOf count_of = [this](RowIndex item) { return items_.counts()[item]; };
    Buckets items(cut_keys(items_.size(), count_of, space_->batch()), count_of, *space_);
    if (!write_users(items, stops_at_repeat)) return std::nullopt;
    check_dropped_pairs(facts_.counts.held_out_known, test_facts_.entries, options_.duplicates, "data.split");
    write_items(items);
  }
  facts_.users = users_.used();
  facts_.items = items_.used();
  facts_.entries = writer_.by_user().entries();
  if (writer_.test().is_begun()) facts_.test = test_facts_;
  writer_.commit({options_.duplicates, facts_.counts.merged_duplicates, options_.events},
                 [this] { space_->end_if_stopped(); });
  return facts_;
}

}  // namespace concerto::spill
