// Performs the steps of `build_dataset` that follow the split, one bucket at a time. See assembly.hpp.
#include "data/spill/assembly.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include "base/system/pages.hpp"
#include "data/build/held_out.hpp"
#include "data/build/repeats.hpp"
#include "data/build/split.hpp"
#include "data/partition.hpp"
#include "data/prepared/part_joining.hpp"
#include "data/prepared/stored_lines.hpp"

namespace concerto::spill {
namespace {

/// An error about a user-item pair. Its message does not include the user's id, which may be stored on another worker.
class PairError : public Error {
 public:
  PairError(const Error& error, RowIndex user) : Error(error), user_(user) {}
  [[nodiscard]] RowIndex user() const noexcept { return user_; }

 private:
  RowIndex user_;
};

/// Runs `work`. If it throws a `PairError` on any worker, all workers throw the first such error with the user's id
/// added.
void name_user_in_error(const SpilledIds& users, const data::Team& team, const std::function<void()>& work) {
  std::optional<RowIndex> own;
  std::string message;
  try {
    work();
  } catch (const PairError& error) {
    own = error.user();
    message = error.message();
  }
  const std::optional<RowIndex> user = team.first_present(own);
  if (!user) return;
  message = std::ranges::max(team.gather(own == user ? message : ""));
  throw Error(ErrorCode::kBadInput, "user " + users.text(*user) + message, "data.duplicates");
}

/// Groups the interactions of a bucket by row, numbering the rows from `rows.begin`.
GroupedEntries group_bucket(RowEntries entries, RowRange rows, RowIndex columns, ThreadPool& pool) {
  for (RowIndex& row : entries.rows) row -= rows.begin;
  return group_stably(std::move(entries), rows.size(), columns, pool);
}

/// Subtracts `first` from each of `rows`, and returns a copy of the result.
std::vector<RowIndex> rebase_rows(RowIndex first, std::vector<RowIndex>& rows) {
  for (RowIndex& row : rows) row -= first;
  return rows;
}

/// Sorts the interactions of `by_user`, whose first row is `first`, by item bucket. If `items` is null, just copies
/// them.
BucketedEntries bucket_by_item(CompressedMatrix& by_user, RowIndex first, const Buckets* items) {
  Triples lent{{}, std::move(by_user.columns), std::move(by_user.values), {}};
  lent.users.reserve(lent.items.size());
  for (RowIndex row = 0; row < by_user.rows; ++row) lent.users.resize(by_user.offsets[row + 1], first + row);
  BucketedEntries dealt = items != nullptr ? items->sort_by_bucket(lent, lent.items) : BucketedEntries{lent, {}};
  by_user.columns = std::move(lent.items);
  by_user.values = std::move(lent.values);
  return dealt;
}

constexpr std::array kTestCounts{&PreparedTestFacts::known, &PreparedTestFacts::dislikes, &PreparedTestFacts::trained};

}  // namespace

Assembly::Assembly(prepared::Writer& writer, const SpilledRatings& file, Selection training, SpilledRatings* validation,
                   const DatasetOptions& options, JobPreparation& job, const Workspace& space)
    : space_(&space),
      options_(options),
      results_(&job.results),
      is_home_(job.writes_directory()),
      writer_(&writer),
      train_(std::move(training.kept)),
      users_(Side::kUsers, file, train_, options, space),
      items_(Side::kItems, file, train_, options, space),
      item_counts_(items_.size()),
      // The users are in random order, so all chunks of user rows are assumed to be the same amount of work.
      user_owners_(
          Side::kUsers, users_.size(), [](RowIndex) { return EntryIndex{2}; }, space),
      merged_(space.spill_location()),
      saturation_(std::move(training.saturation)) {
  const FileRows rows{&file, &users_.lookup(), &items_.lookup()};
  results_->pairs = replace_ids_with_rows(train_, rows, space);
  item_counts_.count(train_.items, train_.size, IdRanks::all_below(items_.size()), 0, space);
  item_counts_.merge_across_team(space.team());
  const auto entries_of_chunk = [this](RowIndex first) {
    const RowRange chunk = chunk_range(items_.size(), first / chunk_rows(items_.size()));
    EntryIndex sum = chunk.size();
    for (RowIndex item = chunk.begin; item < chunk.end; ++item) sum += item_counts_[item];
    return sum;
  };
  writer.set_rows(user_owners_.row_layout(),
                  item_owners_.emplace(Side::kItems, items_.size(), entries_of_chunk, space).row_layout());
  write_ids();
  results_->counts = training.counts;
  results_->reference_time = training.reference_time;
  if (options.keep_times) results_->summary.set_latest_time(times_of(train_, space).sample());
  if (options.names_unknown) results_->counts.filtered_items = filtered_items(training.dropped, file, items_, space);
  const FoundIds users = validation != nullptr ? users_.look_up(*validation) : FoundIds();
  const FoundIds items = validation != nullptr ? items_.look_up(*validation) : FoundIds();
  if (options.keep_left_out) add_left_out_pairs(training, rows, {validation, &users.lookup, &items.lookup});
  if (validation != nullptr) add_held_out_file(prepared::kValidationPart, *validation, users, items);
  if (space.team().any(training.test.size > 0))
    add_held_out_set(prepared::kTestPart, "data.split", std::move(training.test), rows);
  if (space.team().any(training.validation.size > 0))
    add_held_out_set(prepared::kValidationPart, "data.validation", std::move(training.validation), rows);
}

void Assembly::write_ids() {
  for (std::size_t section = 0; section < SpilledIds::kSections; ++section) {
    const std::string name = is_single_worker() ? "users.ids" : prepared::kUserIdSection + std::to_string(section);
    users_.write_section(section, writer_->sink(name));
    if (is_home_) items_.write_section(section, writer_->sink("items.ids"));
  }
}

void Assembly::add_test(SpilledRatings file) {
  const FoundIds users = users_.look_up(file);
  const FoundIds items = items_.look_up(file);
  add_held_out_file(prepared::kTestPart, file, users, items);
}

void Assembly::add_held_out_file(const char* name, SpilledRatings& file, const FoundIds& users, const FoundIds& items) {
  DatasetOptions options = options_;
  options.min_item_entries = 1;
  options.keep_left_out = options.names_unknown = false;
  options.keep_times = true;  // Timestamps, if any, order the interactions of unknown users in `HeldOut::visits`.
  options.half_life_seconds = 0.0;
  options.outliers = OutlierAction::kKeep;
  if (!space_->team().any(file.entries.values.exists())) options.accept_all_values();
  Selection selected = select_entries(file, options, {}, *space_, /*is_training=*/false);
  if (!space_->team().any(selected.kept.size > 0))
    throw all_values_dropped("all interactions in the held-out file", options);
  const EntryIndex lines = space_->team().sum(selected.kept.size) + selected.counts.merged_duplicates;
  NonTrainingSet& part =
      add_held_out_set(name, nullptr, std::move(selected.kept), {&file, &users.lookup, &items.lookup});
  part.facts = {0, 0, 0, 0, users.match, items.match, selected.counts.not_positive};
  part.lines = lines;
}

void Assembly::add_test(const SpilledPreparation::MakeTest& make) {
  HeldOut part = make(users_.id_map(), items_.id_map());
  NonTrainingSet& test = others_.emplace_back(NonTrainingSet{prepared::kTestPart, nullptr, Duplicates::kKeep, false,
                                                             false, EntryFile(space_->spill_location())});
  test.facts = {0, 0, 0, 0, part.user_ids, part.item_ids, part.not_positive};
  test.unknown = part.unknown.size();
  results_->test_visits = std::move(part.visits);
  test.lines = part.entries() + part.merged;
  made_test_ =
      is_single_worker() ? std::move(part.known) : local_rows(part.known.view(), std::array{user_owners_.own_rows()});
  writer_->held_out_writer(test.name).known.append(0, made_test_.view());
  if (space_->team().index() == 0) writer_->held_out_writer(test.name).append_unknown(part);
}

/// Adds a held-out set. Interactions with an unknown user or item are written now. The others are written later,
/// together with their users' training interactions.
Assembly::NonTrainingSet& Assembly::add_held_out_set(const char* name, const char* key, EntryFile entries,
                                                     const FileRows& rows) {
  const data::Team& team = space_->team();
  const bool drops_trained = key != nullptr && options_.duplicates != Duplicates::kKeep && !options_.keeps_repeats;
  NonTrainingSet& part = others_.emplace_back(NonTrainingSet{name, key, options_.duplicates, options_.use_values,
                                                             drops_trained, EntryFile(space_->spill_location())});
  EntryFile unknown(space_->spill_location());
  split_known_and_unknown(entries, rows, part.known, unknown, *space_);
  entries.clear();
  prepared::HeldOutWriter& files = writer_->held_out_writer(name);
  std::vector<VisitEntry>& visits =
      part.name == prepared::kTestPart ? results_->test_visits : results_->validation_visits;
  part.unknown = merge_unknown_entries(unknown, rows, options_, files, visits, *space_);
  if (part.name != prepared::kTestPart) results_->unknown_validation_users = team.sum(files.unknown_users);
  if (key != nullptr) results_->counts.held_out_merged += team.sum(unknown.size) - part.unknown;
  return part;
}

void Assembly::add_left_out_pairs(const Selection& selection, const FileRows& rows, const FileRows& validation) {
  NonTrainingSet part{prepared::kLeftOutPart,
                      nullptr,
                      Duplicates::kLast,
                      false,
                      options_.keeps_repeats && !options_.hides_rejected(),
                      EntryFile(space_->spill_location())};
  EntryFile unknown(space_->spill_location());
  for (const EntryFile* entries : {&selection.dropped, &selection.test, &selection.validation}) {
    if (entries == &selection.dropped || !options_.keeps_repeats)
      split_known_and_unknown(*entries, rows, part.known, unknown, *space_, options_.shows_events());
  }
  EntryFile unknown_of_file(space_->spill_location());
  const bool hides_file = validation.file != nullptr && !options_.keeps_repeats;
  if (hides_file)
    split_known_and_unknown(validation.file->entries, validation, part.known, unknown_of_file, *space_,
                            options_.shows_events());
  part.known.values.discard();
  constexpr std::uint64_t kBytesOfPair = 50;
  results_->lacks_unknown_left_out =
      !space_->fits_in_memory(kBytesOfPair * space_->team().sum(unknown.size + unknown_of_file.size));
  RawRatings pairs =
      results_->lacks_unknown_left_out ? RawRatings() : collect_pairs(unknown, *rows.file, is_home_, *space_);
  if (hides_file && !results_->lacks_unknown_left_out) {
    RawRatings more = collect_pairs(unknown_of_file, *validation.file, is_home_, *space_);
    if (pairs.size() == 0) std::swap(pairs, more);
    if (more.size() > 0) append(pairs, std::move(more));
  }
  if (pairs.size() > 0) prepared::write_lines(pairs, writer_->file(prepared::kLeftOutLines));
  if (!space_->team().any(part.known.size > 0)) return;
  (void)writer_->held_out_writer(part.name);  // Even a worker without rows must create the files.
  others_.push_back(std::move(part));
}

Buckets Assembly::group_users() {
  const RowRange own = user_owners_.own_rows();
  const auto receive = [&](EntryFile& entries, KeyCounts& counts) {
    user_owners_.send(entries);
    counts.count(entries.users, entries.size, IdRanks::all_below(own.size()), own.begin, *space_);
  };
  KeyCounts trained(own.size());
  KeyCounts held_out(own.size());
  receive(train_, trained);
  for (NonTrainingSet& part : others_) receive(part.known, held_out);
  const KeyCountFunction in_all = [&](RowIndex user) { return trained[user] + held_out[user]; };
  space_->require_user_fits(std::max(space_->batch_size(), max_key_count(own.size(), in_all)));
  const std::vector<RowRange> ranges = split_key_ranges(own.size(), in_all, space_->batch_size());

  const auto group = [&](EntryFile& entries, const KeyCounts& counts) {
    Buckets buckets(
        ranges, [&counts](RowIndex user) { return counts[user]; }, *space_);
    buckets.add_all(entries, [own](Triples& batch) { return rebase_rows(own.begin, batch.users); });
    entries.clear();
    return buckets;
  };
  Buckets train = group(train_, trained);
  for (NonTrainingSet& part : others_) {
    part.buckets = std::make_unique<Buckets>(group(part.known, held_out));
    part.gains_values = gains_values(*part.buckets, part.rule());
  }
  release_freed_memory();
  return train;
}

GroupedEntries Assembly::merge_user_bucket(const Buckets& users, std::size_t bucket, MergeRule rule, bool needs_values,
                                           ThreadPool& pool) const {
  const RowRange rows = users.keys(bucket);
  Triples batch = users.read(bucket);
  GroupedEntries grouped =
      group_bucket({std::move(batch.users), std::move(batch.items), std::move(batch.values), std::move(batch.times)},
                   rows, items_.size(), pool);
  // `EntryTimes::places` records the input order of each user's interactions. It is needed only to rebuild the data set
  // from the prepared directory, which a distributed job never does with the directory that it wrote.
  if (options_.keep_times && is_single_worker()) grouped.times.places.resize(grouped.times.times.size());
  RowIndex named_user = kNoRow;
  rule.pair_text = [&](RowIndex user, RowIndex item) {
    named_user = user_owners_.own_rows().begin + rows.begin + user;
    return ", item " + items_.text(item);
  };
  try {
    (void)sort_and_merge(grouped, rule, pool);
  } catch (const Error& error) {
    if (named_user != kNoRow) throw PairError(error, named_user);
    throw;
  }
  if (needs_values) grouped.matrix.values.resize(grouped.matrix.columns.size(), 1.0F);
  return {std::move(grouped.matrix), options_.keep_times ? std::move(grouped.times) : EntryTimes()};
}

bool Assembly::gains_values(const Buckets& users, const MergeRule& rule) const {
  const data::Team& team = space_->team();
  if (!rule.use_values || rule.duplicates != Duplicates::kSum || team.any(users.has_values())) return false;
  bool has_sums = false;
  for (std::size_t bucket = 0; bucket < users.size() && !has_sums; ++bucket)
    has_sums = !merge_user_bucket(users, bucket, rule, false, space_->pool()).matrix.values.empty();
  return team.any(has_sums);
}

void Assembly::find_extreme_sums(const Buckets& users, const MergeRule& rule, EntryIndex most) {
  if (!saturation_) return;
  const auto sum_bucket = [&](std::size_t bucket, ThreadPool& pool) {
    return [&saturation = *saturation_, sums = merge_user_bucket(users, bucket, rule, false, pool).matrix] {
      saturation.survey_sums(sums.view());
      return true;
    };
  };
  name_user_in_error(users_, space_->team(), [&] { space_->run_ordered(users.size(), most, sum_bucket); });
  if (!saturation_->detect_extremes()) saturation_.reset();
}

Workspace::OrderedStep Assembly::merge_non_training_bucket(NonTrainingSet& part, std::size_t bucket,
                                                           const CompressedRows& train, ThreadPool& pool) {
  const RowIndex first = part.buckets->keys(bucket).begin;
  MergeRule rule = part.rule();
  rule.keeps_marks = options_.shows_events();
  HeldOut rows{merge_user_bucket(*part.buckets, bucket, rule, part.gains_values, pool).matrix, {}};
  const EntryIndex merged = part.buckets->entries(bucket) - rows.entries();
  const EntryIndex dropped =
      part.drops_trained ? drop_known_pairs(rows, train, part.key != nullptr && options_.shows_events()) : 0;
  const bool is_made = part.name == prepared::kTestPart && made_test_.rows > 0;
  CompressedRows counted = is_made ? made_test_.view() : rows.known.view();
  if (is_made)
    counted = {train.rows, counted.column_count, counted.offsets.subspan(first), counted.columns, counted.values};
  PreparedTestFacts facts;
  prepared::count_held_out(counted, part.key == nullptr ? &train : nullptr, facts);
  return [facts, dropped, merged, is_made, first, this, &part, known = std::move(rows.known)] {
    for (const auto count : kTestCounts) part.facts.*count += facts.*count;
    if (part.key != nullptr) {
      part.dropped += dropped;
      repeats_.held_out_known += dropped;
      repeats_.held_out_merged += merged;
    }
    if (!is_made) writer_->held_out_writer(part.name).known.append(first, known.view());
    return true;
  };
}

void Assembly::append_users(RowIndex first, GroupedEntries& users) {
  results_->summary.add(user_owners_.own_rows().begin + first, users.matrix.view());
  if (!is_single_worker()) {
    const std::size_t wanted = prepared::TrainingSummary::kSampledValues - first_values_.size();
    std::copy_n(users.matrix.values.begin(), std::min(wanted, users.matrix.values.size()),
                std::back_inserter(first_values_));
    std::vector<MergedEntry> merged = std::exchange(users.times.merged, {});
    for (MergedEntry& one : merged) one.entry += writer_->by_user().entries();
    merged_.write(std::exchange(merged_count_, merged_count_ + merged.size()), merged);
  }
  writer_->by_user().append(first, users.matrix.view(), users.times);
}

/// Sorts, merges and writes all users. Returns false if it stopped at a repeated pair.
bool Assembly::write_users(Buckets& items, EntryFile& for_other_items, bool stops_at_repeat) {
  const Buckets train = group_users();
  const MergeRule rule = rule_of_training({options_.duplicates, options_.use_values, {}}, options_);
  const bool train_gains = gains_values(train, rule);
  const auto must_stop = [&] {
    return stops_at_repeat && (found_duplicate_pairs(repeats_) || found_duplicate_pairs(results_->counts));
  };
  data::PairWeightCapping::CappedSums saturated;
  const auto sort_bucket = [&](std::size_t bucket, ThreadPool& pool) {
    GroupedEntries merged = merge_user_bucket(train, bucket, rule, train_gains, pool);
    const RowIndex first = train.keys(bucket).begin;
    data::PairWeightCapping::CappedSums capped;
    if (saturation_)
      capped = saturation_->cap(merged.matrix.view(), merged.matrix.values, user_owners_.own_rows().begin + first);
    std::vector<Workspace::OrderedStep> others;
    others.reserve(others_.size());
    for (NonTrainingSet& part : others_)
      others.push_back(merge_non_training_bucket(part, bucket, merged.matrix.view(), pool));
    BucketedEntries dealt =
        bucket_by_item(merged.matrix, user_owners_.own_rows().begin + first, is_single_worker() ? &items : nullptr);
    return [&, bucket, first, capped, merged = std::move(merged), others = std::move(others),
            dealt = std::move(dealt)]() mutable {
      repeats_.merged_duplicates += train.entries(bucket) - merged.matrix.columns.size();
      saturated.add(capped);
      for (const Workspace::OrderedStep& write_other : others) write_other();
      append_users(first, merged);
      is_single_worker() ? items.add(dealt) : for_other_items.append(dealt.entries);
      return !must_stop();
    };
  };
  EntryIndex most = space_->batch_size();
  for (std::size_t bucket = 0; bucket < train.size(); ++bucket) {
    EntryIndex entries = train.entries(bucket);
    for (const NonTrainingSet& part : others_) entries += part.buckets->entries(bucket);
    most = std::max(most, entries);
  }
  find_extreme_sums(train, rule, most);
  name_user_in_error(users_, space_->team(),
                     [&] { space_->run_ordered(train.size(), most, sort_bucket, "sorting the interactions by user"); });
  const auto id_text = [this](Side side, RowIndex row) { return (side == Side::kUsers ? users_ : items_).text(row); };
  if (saturation_) saturation_->report(saturated, id_text, results_->counts);
  return !space_->team().any(must_stop());
}

void Assembly::write_merged_entries() {
  const EntryIndex before = space_->team().sum_before(writer_->by_user().entries());
  space_->for_each_batch(merged_count_, [&](EntryIndex begin, EntryIndex end) {
    writer_->by_user().append_duplicates(merged_.read(begin, end), before);
  });
}

void Assembly::write_items(const Buckets& items) {
  struct BucketSlice {
    std::size_t bucket;
    EntryIndex begin;
    EntryIndex end;
  };
  std::vector<BucketSlice> batches;  // A bucket needs several batches only if it holds a single, very popular item.
  for (std::size_t bucket = 0; bucket < items.size(); ++bucket) {
    space_->for_each_batch(items.entries(bucket), [&](EntryIndex begin, EntryIndex end) {
      batches.push_back({bucket, begin, end});
    });
  }
  const auto sort_batch = [&](std::size_t number, ThreadPool& pool) {
    const auto [bucket, begin, end] = batches[number];
    const RowRange rows = items.keys(bucket);
    Triples read = items.read(bucket, begin, end);
    RowEntries entries{std::move(read.items), std::move(read.users), std::move(read.values), {}};
    return [this, rows, matrix = group_bucket(std::move(entries), rows, users_.size(), pool).matrix] {
      writer_->by_item().append(rows.begin, matrix.view());
      return true;
    };
  };
  space_->run_ordered(batches.size(), space_->batch_size(), sort_batch, "sorting the interactions by item");
}

void Assembly::combine_team_results() {
  const data::Team& team = space_->team();
  for (const auto count :
       {&BuildCounts::merged_duplicates, &BuildCounts::held_out_merged, &BuildCounts::held_out_known})
    results_->counts.*count += team.sum(repeats_.*count);
  prepared::TrainingSummary& summary = results_->summary;
  if (!is_single_worker()) summary.merge_across_team(first_values_, team);
  summary.items = items_.used();
  if (summary.has_dominant_user()) summary.busiest_user = users_.text(summary.busiest_row);
  for (NonTrainingSet& part : std::exchange(others_, {})) {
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
  const RowOwners& owners = item_owners_.value();
  const RowRange own = owners.own_rows();
  const KeyCountFunction count_of = [&](RowIndex item) { return item_counts_[own.begin + item]; };
  Buckets items(split_key_ranges(own.size(), count_of, space_->batch_size()), count_of, *space_);
  EntryFile for_other_items(space_->spill_location());
  if (!write_users(items, for_other_items, stops_at_repeat)) return false;
  write_merged_entries();
  combine_team_results();
  owners.send(for_other_items);
  items.add_all(for_other_items, [own](Triples& batch) { return rebase_rows(own.begin, batch.items); });
  for_other_items.clear();
  write_items(items);
  return true;
}

}  // namespace concerto::spill
