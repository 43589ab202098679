// The steps of build_dataset behind the split, a bucket at a time (see assembly.hpp).
#include "data/spill/assembly/assembly.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "concerto/base/pages.hpp"

#include "data/dataset/held_out.hpp"
#include "data/dataset/repeats.hpp"
#include "data/dataset/row_assignment.hpp"
#include "data/dataset/split.hpp"
#include "data/prepared/stored_lines.hpp"

namespace concerto::spill {
namespace {

/// Rows of a bucket, counted from its first one.
GroupedEntries group_bucket(RowEntries entries, RowRange rows, RowIndex columns, ThreadPool& pool) {
  if (rows.size() == 0) return {{0, columns, {0}, {}, {}}, {}};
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

constexpr std::array kTestCounts{&PreparedTestFacts::known, &PreparedTestFacts::dislikes, &PreparedTestFacts::trained};

}  // namespace

/// Finished rows on their way to the members that write.
struct Assembly::RowPiece {
  RowIndex first = 0;
  CompressedMatrix matrix;
  EntryTimes times;
  void fields(const auto& visit) {
    visit(first, matrix.rows, matrix.column_count, matrix.offsets, matrix.columns, matrix.values, times.times,
          times.places, times.merged);
  }
};

Assembly::Assembly(prepared::Writer* writer, const SpilledRatings& file, Selection training,
                   const DatasetOptions& options, prepared::BuildResults& results, const Workspace& space)
    : space_(&space),
      options_(options),
      results_(&results),
      train_(std::move(training.kept)),
      users_(Side::kUsers, file, train_, options, space),
      items_(Side::kItems, file, train_, options, space),
      writer_(writer),
      other_counts_(users_.size()) {
  if (writer_ != nullptr) writer_->write_ids(users_.image(), items_.image());
  results.counts = training.counts;
  results.reference_time = training.reference_time;
  if (options.keep_times) results.summary.note_times(times_of(train_, space).sample());
  const FileRows rows{&file, &users_.lookup(), &items_.lookup()};
  if (options.names_unknown) results_->counts.filtered_items = filtered_items(training.dropped, file, items_, space);
  if (options.keep_left_out) take_left_out(training, rows);
  if (space.team().any(training.test.size > 0))
    take_held_out(prepared::kTestPart, "data.split", std::move(training.test), rows);
  if (space.team().any(training.validation.size > 0))
    take_held_out(prepared::kValidationPart, "data.validation", std::move(training.validation), rows);
}

void Assembly::add_test(SpilledRatings file) {
  const RowLookup users = users_.look_up(file);
  const RowLookup items = items_.look_up(file);
  DatasetOptions options = options_;
  options.min_item_entries = 1;
  options.keep_times = options.keep_left_out = options.names_unknown = false;
  options.half_life_seconds = 0.0;
  options.outliers = OutlierAction::kKeep;
  if (!space_->team().any(file.entries.values.is_there())) options.accept_all_values();
  Selection selected = select_entries(file, options, {}, *space_);
  if (!space_->team().any(selected.kept.size > 0))
    throw all_values_dropped("all interactions in the held-out file", options);
  const EntryIndex lines = space_->team().sum(selected.kept.size) + selected.counts.merged_duplicates;
  OtherPart& test = take_held_out(prepared::kTestPart, nullptr, std::move(selected.kept), {&file, &users, &items});
  test.facts = {0, 0, 0, 0, users_.match_of(users), items_.match_of(items), selected.counts.not_positive};
  test.lines = lines;
}

void Assembly::add_test(const SpilledPreparation::MakeTest& make) {
  HeldOut part = make(users_.id_map(), items_.id_map());
  if (writer_ != nullptr) writer_->write_part(prepared::kTestPart, part);
  OtherPart& test = others_.emplace_back(
      OtherPart{prepared::kTestPart, nullptr, Duplicates::kKeep, false, false, EntryFile(space_->place())});
  test.facts = {0, 0, 0, 0, part.user_ids, part.item_ids, part.not_positive};
  test.unknown = part.unknown.size();
  test.lines = part.entries() + part.merged;
  made_test_ = std::move(part.known);
}

/// Known entries wait for their users' training entries; the others are written now.
Assembly::OtherPart& Assembly::take_held_out(const char* name, const char* key, EntryFile entries,
                                             const FileRows& rows) {
  const bool drops_trained = key != nullptr && options_.duplicates != Duplicates::kKeep && !options_.keeps_repeats;
  OtherPart& part = others_.emplace_back(
      OtherPart{name, key, options_.duplicates, options_.use_values, drops_trained, EntryFile(space_->place())});
  EntryFile unknown(space_->place());
  divide_by_rows(entries, rows, part.known, other_counts_, unknown, *space_);
  entries.clear();
  const bool is_test = part.name == prepared::kTestPart;
  const auto write = [&](HeldOut& piece) {
    writer_->part(name).append_unknown(piece);
    if (!is_test) results_->unknown_validation_users += piece.unknown_users;
  };
  part.unknown = merge_unknown_entries(unknown, rows, options_, write, *space_);
  if (key != nullptr) results_->counts.held_out_merged += space_->team().sum(unknown.size) - part.unknown;
  return part;
}

void Assembly::take_left_out(const Selection& selection, const FileRows& rows) {
  OtherPart part{prepared::kLeftOutPart,
                 nullptr,
                 Duplicates::kLast,
                 false,
                 options_.keeps_repeats && !options_.hides_rejected(),
                 EntryFile(space_->place())};
  EntryFile unknown(space_->place());
  for (const EntryFile* entries : {&selection.dropped, &selection.test, &selection.validation}) {
    if (entries == &selection.dropped || !options_.keeps_repeats)
      divide_by_rows(*entries, rows, part.known, other_counts_, unknown, *space_);
  }
  part.known.values.discard();
  constexpr std::uint64_t kBytesOfPair = 50;
  results_->lacks_unknown_left_out = !space_->can_keep(kBytesOfPair * space_->team().sum(unknown.size));
  const RawRatings pairs =
      results_->lacks_unknown_left_out ? RawRatings() : collect_pairs(unknown, *rows.file, *space_);
  if (pairs.size() > 0) prepared::write_lines(pairs, writer_->file(prepared::kLeftOutLines));
  if (space_->team().any(part.known.size > 0)) others_.push_back(std::move(part));
}

Assembly::RowPiece Assembly::merge(const Buckets& users, std::size_t bucket, MergeRule rule, bool needs_values,
                                   ThreadPool& pool) const {
  const RowRange rows = users.keys(bucket);
  Triples batch = users.read(bucket);
  GroupedEntries grouped =
      group_bucket({std::move(batch.users), std::move(batch.items), std::move(batch.values), std::move(batch.times)},
                   rows, items_.size(), pool);
  if (options_.keep_times) grouped.times.places.resize(grouped.times.times.size());
  rule.pair_text = [&](RowIndex user, RowIndex item) {
    return "user " + users_.text(rows.begin + user) + ", item " + items_.text(item);
  };
  (void)sort_and_merge(grouped, rule, pool);
  if (needs_values) grouped.matrix.values.resize(grouped.matrix.columns.size(), 1.0F);
  return {rows.begin, std::move(grouped.matrix), options_.keep_times ? std::move(grouped.times) : EntryTimes()};
}

bool Assembly::gains_values(const Buckets& users, const MergeRule& rule) const {
  if (!rule.use_values || rule.duplicates != Duplicates::kSum || users.has_values()) return false;
  for (std::size_t round = 0; round < users.rounds(); ++round) {
    if (space_->team().any(!merge(users, users.own(round), rule, false, space_->pool()).matrix.values.empty()))
      return true;
  }
  return false;
}

Workspace::InTurn Assembly::merge_other(OtherPart& part, std::size_t bucket, const CompressedRows& train,
                                        ThreadPool& pool) {
  RowPiece piece = merge(*part.buckets, bucket, part.rule(), part.gains_values, pool);
  HeldOut rows{std::move(piece.matrix), {}};
  const EntryIndex merged = part.buckets->entries(bucket) - rows.entries();
  const EntryIndex dropped = part.drops_trained ? drop_known_pairs(rows, train) : 0;
  piece.matrix = std::move(rows.known);
  const bool is_made = part.name == prepared::kTestPart && made_test_.rows > 0;
  CompressedRows counted = is_made ? made_test_.view() : piece.matrix.view();
  if (is_made)
    counted = {train.rows, counted.column_count, counted.offsets.subspan(piece.first), counted.columns, counted.values};
  PreparedTestFacts facts;
  prepared::count_held_out(counted, part.key == nullptr ? &train : nullptr, facts);
  return [facts, dropped, merged, is_made, this, &part, piece = std::move(piece)]() mutable {
    for (const auto count : kTestCounts) part.facts.*count += facts.*count;
    if (part.key != nullptr) {
      part.dropped += dropped;
      repeats_.held_out_known += dropped;
      repeats_.held_out_merged += merged;
    }
    if (!is_made)
      space_->deliver<RowPiece>(
          piece, [&](RowPiece& one) { writer_->part(part.name).known.append(one.first, one.matrix.view()); });
    return true;
  };
}

/// False where it stopped at a repeated pair.
bool Assembly::write_users(Buckets& items, bool stops_at_repeat) {
  if (!others_.empty()) other_counts_.add_up(space_->team());
  const CountOf in_train = [this](RowIndex user) { return users_.counts()[user]; };
  const CountOf in_others = [this](RowIndex user) { return other_counts_[user]; };
  const CountOf in_all = [&](RowIndex user) { return in_train(user) + in_others(user); };
  const EntryIndex most = std::max(space_->batch(), most_entries(users_.size(), in_all));
  space_->require_user(most);
  const std::vector<RowRange> ranges = cut_keys(users_.size(), in_all, space_->batch());

  Buckets train(ranges, in_train, *space_);
  train.add_all(train_, [this](Triples& batch, ThreadPool& pool) {
    replace_by_rows(batch.users, users_.lookup(), pool);
    replace_by_rows(batch.items, items_.lookup(), pool);
    return batch.users;
  });
  train_.clear();
  for (OtherPart& part : others_) {
    part.buckets = std::make_unique<Buckets>(ranges, in_others, *space_);
    part.buckets->add_all(part.known, [](const Triples& batch, ThreadPool&) { return batch.users; });
    part.known.clear();
    part.gains_values = gains_values(*part.buckets, part.rule());
  }
  release_freed_memory();

  const MergeRule rule = rule_of_training({options_.duplicates, options_.use_values, {}}, options_);
  const bool train_gains = gains_values(train, rule);
  const auto sort_bucket = [&](std::size_t round, ThreadPool& pool) {
    const std::size_t bucket = train.own(round);
    RowPiece merged = merge(train, bucket, rule, train_gains, pool);
    std::vector<Workspace::InTurn> others;
    others.reserve(others_.size());
    for (OtherPart& part : others_) others.push_back(merge_other(part, bucket, merged.matrix.view(), pool));
    Buckets::Dealt dealt = deal_to_items(merged.matrix, merged.first, items);
    return [&, bucket, merged = std::move(merged), others = std::move(others), dealt = std::move(dealt)]() mutable {
      repeats_.merged_duplicates += train.entries(bucket) - merged.matrix.columns.size();
      for (const Workspace::InTurn& write_other : others) write_other();
      space_->deliver<RowPiece>(merged, [this](RowPiece& piece) {
        results_->summary.add(piece.first, piece.matrix.view());
        writer_->by_user().append(piece.first, piece.matrix.view(), piece.times);
      });
      items.add(dealt);
      return !stops_at_repeat || !space_->team().any(met_repeats(repeats_) || met_repeats(results_->counts));
    };
  };
  return space_->in_lanes(train.rounds(), most, sort_bucket, "sorting the interactions by user");
}

void Assembly::write_items(const Buckets& items) {
  struct Batch {
    std::size_t bucket;
    EntryIndex begin = 0;
    EntryIndex end = 0;
  };
  const data::Team& team = space_->team();
  std::vector<EntryIndex> sizes(items.rounds() * team.size());
  for (std::size_t round = 0; round < items.rounds(); ++round)
    sizes[items.own(round)] = items.entries(items.own(round));
  team.reduce(std::span(sizes));
  // A bucket with several batches is a single item. In each turn, the members have consecutive batches or none.
  std::vector<std::optional<Batch>> turns;
  std::size_t last_owner = team.size();
  for (std::size_t bucket = 0; bucket < items.size(); ++bucket) {
    const std::size_t owner = bucket % team.size();
    space_->for_each_batch(std::max<EntryIndex>(sizes[bucket], 1), [&](EntryIndex begin, EntryIndex end) {
      if (std::exchange(last_owner, owner) >= owner) turns.emplace_back();
      if (owner == team.index()) turns.back() = {bucket, begin, std::min(end, sizes[bucket])};
    });
  }
  const auto sort_batch = [&](std::size_t turn, ThreadPool& pool) {
    const std::optional<Batch>& batch = turns[turn];
    const RowRange rows = batch ? items.keys(batch->bucket) : RowRange{};
    Triples read = batch ? items.read(batch->bucket, batch->begin, batch->end) : Triples();
    RowEntries entries{std::move(read.items), std::move(read.users), std::move(read.values), {}};
    return [this, own = RowPiece{
                      rows.begin, group_bucket(std::move(entries), rows, users_.size(), pool).matrix, {}}]() mutable {
      space_->deliver<RowPiece>(
          own, [this](RowPiece& piece) { writer_->by_item().append(piece.first, piece.matrix.view()); });
      return true;
    };
  };
  space_->in_lanes(turns.size(), space_->batch(), sort_batch, "sorting the interactions by item");
}

void Assembly::add_up() {
  const data::Team& team = space_->team();
  for (const auto count :
       {&BuildCounts::merged_duplicates, &BuildCounts::held_out_merged, &BuildCounts::held_out_known})
    results_->counts.*count += team.sum(repeats_.*count);
  prepared::TrainingSummary& summary = results_->summary;
  summary.items = items_.used();
  if (summary.has_dominant_user()) summary.busiest_user = users_.text(summary.busiest_row);
  for (OtherPart& part : std::exchange(others_, {})) {
    for (const auto count : kTestCounts) part.facts.*count = team.sum(part.facts.*count);
    part.facts.entries = part.facts.known + part.unknown;
    if (part.lines > 0) part.facts.merged = part.lines - part.facts.entries;
    if (part.key != nullptr)
      check_dropped_pairs(team.sum(part.dropped), part.facts.entries, options_.duplicates, part.key);
    if (part.name == prepared::kTestPart) results_->test_facts = part.facts;
    if (part.name == prepared::kValidationPart) results_->validation_facts = part.facts;
  }
}

bool Assembly::write(bool stops_at_repeat) {
  release_freed_memory();
  const CountOf count_of = [this](RowIndex item) { return items_.counts()[item]; };
  Buckets items(cut_keys(items_.size(), count_of, space_->batch()), count_of, *space_, Buckets::Order::kByCall);
  if (!write_users(items, stops_at_repeat)) return false;
  add_up();
  write_items(items);
  return true;
}

}  // namespace concerto::spill
