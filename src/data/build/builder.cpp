// The order of the builder's steps.
//
// After the selection, the ids are replaced by rows, and the interactions are distributed to buckets of user rows. Each
// bucket is sorted, has its duplicates merged, and is written. Its interactions then go to buckets of item rows, where
// they arrive already sorted by user. With several workers, each receives the interactions of its own rows and writes
// them as one part of the directory.
#include "data/build/builder.hpp"

#include <algorithm>
#include <array>
#include <iterator>
#include <limits>
#include <ranges>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "base/check.hpp"
#include "base/system/pages.hpp"
#include "data/build/buckets.hpp"
#include "data/build/grouping.hpp"
#include "data/build/repeats.hpp"
#include "data/build/row_ids.hpp"
#include "data/build/row_sets.hpp"
#include "data/build/selection.hpp"
#include "data/pair_sample.hpp"
#include "data/prepared/part_joining.hpp"
#include "data/prepared/stored_lines.hpp"
#include "table/text/times.hpp"

namespace concerto::builder {
namespace {

PairSample sample_of_batch(std::span<const std::uint32_t> users, std::span<const std::uint32_t> items,
                           const IdHashes& hashes) {
  PairSample sample;
  std::uint64_t limit = std::numeric_limits<std::uint64_t>::max();
  constexpr std::size_t kBlock = 1024;
  std::vector<std::uint64_t> of_users;
  std::vector<std::uint64_t> of_items;
  for (std::size_t first = 0; first < users.size(); first += kBlock) {
    const std::size_t count = std::min(kBlock, users.size() - first);
    of_users.assign_range(users.subspan(first, count));
    of_items.assign_range(items.subspan(first, count));
    hashes.users.replace_all(of_users);
    hashes.items.replace_all(of_items);
    for (std::size_t k = 0; k < count; ++k) {
      if (const std::uint64_t hash = data::hash_of_pair(of_users[k], of_items[k]); hash <= limit)
        sample.lowest.push_back(hash);
    }
    if (sample.lowest.size() < 2 * PairSample::kMost) continue;
    sample = sample_of_all(std::span(&sample, 1));
    if (sample.lowest.size() == PairSample::kMost) limit = sample.lowest.back();
  }
  return sample;
}

/// Returns the pairs of `entries` that count as seen, which are those without the mark of a shown event.
EntryColumns seen_pairs(const EntryColumns& entries, bool has_marks, const Workspace& space) {
  EntryColumns pairs(space);
  space.for_each_batch(entries.size, [&](EntryIndex begin, EntryIndex end) {
    RawRatings batch = as_ratings({entries.users.read(begin, end), entries.items.read(begin, end), {}, {}});
    if (has_marks && entries.values.exists()) {
      std::vector<Part> parts;
      for (const float value : entries.values.read(begin, end))
        parts.push_back(EventWeights::is_shown(value) ? Part::kForgotten : Part::kTrain);
      keep_training_part(batch, parts);
    }
    pairs.append(take_triples(batch));
  });
  return pairs;
}

/// Leaves out the entries whose pair `train` has too (rows sorted by column in both); returns how many. With
/// `keeps_shown`, a pair stays if its training value has the mark of EventWeights::is_shown.
EntryIndex drop_known_pairs(CompressedMatrix& known, const CompressedRows& train, bool keeps_shown) {
  EntryIndex kept = 0;
  EntryIndex begin = 0;
  for (RowIndex row = 0; row < known.rows; ++row) {
    const EntryIndex end = known.offsets[row + 1];
    const std::span<const RowIndex> trained = train.row_columns(row);
    for (EntryIndex e = begin; e < end; ++e) {
      const auto found = std::ranges::lower_bound(trained, known.columns[e]);
      const EntryIndex entry = train.offsets[row] + static_cast<EntryIndex>(found - trained.begin());
      const bool is_trained = found != trained.end() && *found == known.columns[e];
      if (is_trained && !(keeps_shown && EventWeights::is_shown(train.value(entry)))) continue;
      known.columns[kept] = known.columns[e];
      if (!known.values.empty()) known.values[kept] = known.values[e];
      ++kept;
    }
    begin = end;
    known.offsets[row + 1] = kept;
  }
  const EntryIndex dropped = known.columns.size() - kept;
  known.columns.resize(kept);
  if (!known.values.empty()) known.values.resize(kept);
  return dropped;
}

/// Throws Error{kBadInput} if such pairs are refused as duplicates, or nothing is `left` of the set that `key` asks
/// for.
void check_dropped_pairs(EntryIndex dropped, EntryIndex left, Duplicates duplicates, const char* key) {
  if (dropped > 0 && duplicates == Duplicates::kError) {
    throw Error(
        ErrorCode::kBadInput,
        fmt::format("{} user-item pairs occur more than once: in both the training set and the held-out set", dropped),
        "data.duplicates");
  }
  if (dropped > 0 && left == 0) {
    throw Error(ErrorCode::kBadInput, "every held-out user-item pair is also in the training set", key);
  }
}

/// Returns the interactions of a matrix whose first row is the user `first`. It reuses the memory of `spare`.
Triples entries_of(CompressedMatrix by_user, RowIndex first, std::vector<RowIndex> spare = {}) {
  Triples entries{std::move(spare), std::move(by_user.columns), std::move(by_user.values), {}};
  entries.users.clear();
  reserve_large(entries.users, entries.items.size());
  for (RowIndex row = 0; row < by_user.rows; ++row) entries.users.resize(by_user.offsets[row + 1], first + row);
  return entries;
}

/// Selects the interactions of a held-out file for `set`. Those without rows go to `files`, unless that is null.
void add_file(RowSet& set, Lines& file, const FoundIds& users, const FoundIds& items, const DataSpec& options,
              prepared::HeldOutWriter* files, const Workspace& space) {
  Selection selected = select_held_out(file, options, space);
  set.rule.use_values = set.rule.use_values || selected.reference_time;
  set.result.user_ids = users.match;
  set.result.item_ids = items.match;
  if (space.team().index() == 0) set.result.merged = selected.counts.merged_duplicates;
  const FileRows rows{&file, &users.lookup, &items.lookup};
  set.add_unknown(set.add(std::move(selected.kept), rows, space), rows, options.names_unknown, files, space);
}

/// Takes the selected interactions through the remaining steps.
class Assembly {
 public:
  /// `writer` is null if the result stays in memory. All arguments must outlive this object.
  Assembly(Inputs& inputs, Selection& selection, const DataSpec& options, prepared::Writer* writer, bool is_home,
           Built& result, const Workspace& space)
      : space_(space),
        team_(space.team()),
        options_(options),
        writer_(writer),
        is_home_(is_home),
        result_(result),
        inputs_(inputs),
        selection_(selection),
        users_(Side::kUsers, inputs.training, selection.kept, options, space),
        items_(Side::kItems, inputs.training, selection.kept, options, space),
        sorter_(users_.size(), items_.size(), row_text_, space),
        merged_(space) {
    result.counts = selection.counts;
    result.reference_time = selection.reference_time;
  }

  void add_training_set() {
    // The places record the input order of each user's interactions. They are needed only to build the data again from
    // a directory, which a job never does with the one that it wrote.
    const bool keeps_places = options_.keeps_places && team_.size() == 1;
    EntryColumns& train = sets_.emplace_back("", MergeRule::of_training(options_, keeps_places), space_).known;
    train = std::move(selection_.kept);
    replace_ids_with_rows(train);
    if (options_.keep_times && options_.caps_late_times)
      result_.summary.set_latest_time(times_of(train, team_).sample());
    if (options_.names_unknown) note_filtered_items();
    if (deals_items_) {
      item_counts_ = KeyCounts(items_.size());
      item_counts_.count(train, Side::kItems, IdRanks::all_below(items_.size()), space_);
    }
    const RowOwners& item_owners = item_owners_.emplace(items_.size(), &train.items, team_);
    if (writer_ == nullptr) return;
    writer_->set_rows(sorter_.owners().layout, item_owners.layout);
    for (std::size_t section = 0; section < RowIds::kSections; ++section) {
      const std::string ending = team_.size() == 1 ? ".ids" : fmt::format(".ids.{}", section);
      users_.write_section(section, writer_->sink("users" + ending));
      items_.write_section(section, writer_->sink("items" + ending));
    }
  }

  void add_other_sets() {
    std::optional<Lines>& validation = inputs_.validation;
    const FoundIds users = validation ? users_.look_up(*validation) : FoundIds();
    const FoundIds items = validation ? items_.look_up(*validation) : FoundIds();
    if (options_.keep_left_out) add_left_out_pairs({validation ? &*validation : nullptr, &users.lookup, &items.lookup});
    selection_.dropped.clear();
    if (team_.any(selection_.input.size > 0)) add_input_lines();
    if (validation) add_held_out_file(prepared::kValidationPart, *validation, users, items);
    if (std::optional<Lines>& test = inputs_.test) {
      const FoundIds test_users = users_.look_up(*test);
      add_held_out_file(prepared::kTestPart, *test, test_users, items_.look_up(*test), inputs_.is_test_filtered);
    } else {
      add_split(prepared::kTestPart, "data.split", std::move(selection_.test));
    }
    add_split(prepared::kValidationPart, "data.validation", std::move(selection_.validation));
  }

  /// Sorts, merges and writes all sets. Returns false if it stopped at a repeated pair.
  [[nodiscard]] bool sort(bool stops_at_repeat) {
    std::optional<Buckets> items;
    if (deals_items_) items.emplace(item_counts_, space_);
    EntryColumns for_items(space_);
    if (!sort_users(items ? &*items : nullptr, for_items, stops_at_repeat)) return false;
    if (writer_ != nullptr) {
      const EntryIndex before = team_.sum_before(writer_->by_user().entries());
      merged_.for_each(
          [&](std::span<const MergedEntry> merged) { writer_->by_user().append_duplicates(merged, before); });
    }
    complete_results();
    if (transposes_) {
      transpose_all();
      return true;
    }
    const RowOwners& owners = item_owners_.value();
    send_to_owners(for_items, Side::kItems, owners.borders, space_);
    if (!items)
      items =
          std::move(bucket_by_id(std::array{&for_items}, Side::kItems, IdRanks::of_range(owners.own), space_).front());
    for_items.clear();
    write_items(*items, owners.own.begin);
    return true;
  }

 private:
  [[nodiscard]] FileRows training_rows() const { return {&inputs_.training, &users_.lookup(), &items_.lookup()}; }
  [[nodiscard]] prepared::HeldOutWriter* files_of(const RowSet& set) const {
    return writer_ != nullptr ? &writer_->held_out_writer(set.name) : nullptr;
  }

  /// This is the last step at which a worker has both the interactions and their ids, so it also samples the pairs for
  /// a directory.
  void replace_ids_with_rows(EntryColumns& entries) {
    const Lines& file = inputs_.training;
    NamedIds users = users_.take_named();
    NamedIds items = items_.take_named();
    std::optional<IdHashes> hashes;
    if (writer_ != nullptr) hashes.emplace(file.hashes(Side::kUsers, users), file.hashes(Side::kItems, items));
    const RowLookup& user_rows = users.rows_in(users_.lookup());
    const RowLookup& item_rows = items.rows_in(items_.lookup());
    PairSample own;
    space_.run_batches_ordered(entries.size, [&](EntryIndex begin, EntryIndex end, ThreadPool& pool) {
      Triples batch{entries.users.take(begin, end), entries.items.take(begin, end), {}, {}};
      PairSample sample = hashes ? sample_of_batch(batch.users, batch.items, *hashes) : PairSample();
      replace_by_rows(batch.users, user_rows, pool);
      replace_by_rows(batch.items, item_rows, pool);
      entries.put(begin, std::move(batch));
      return [&own, sample = std::move(sample)] {
        own = sample_of_all(std::array{own, sample});
        return true;
      };
    });
    std::vector<PairSample> all;
    for (std::vector<std::uint64_t>& lowest : team_.gather(own.lowest)) all.push_back({std::move(lowest)});
    result_.pairs = sample_of_all(all);
  }

  void note_filtered_items() {
    const Lines& file = inputs_.training;
    std::vector<std::uint32_t> own =
        NamedIds(selection_.dropped, Side::kItems, file.borders(Side::kItems), space_).own_ids();
    std::erase_if(own, [this](std::uint32_t id) { return items_.is_used(id); });
    std::vector<std::string>& ids = result_.counts.filtered_items;
    ids = file.id_texts(Side::kItems, team_.gather(own) | std::views::join | std::ranges::to<std::vector>());
    std::ranges::sort(ids);
  }

  /// Collects the pairs that were dropped or held out from training but still count as items that the user has seen.
  /// These may include all lines of a separate validation file. `validation.file` is null if there is no such file.
  void add_left_out_pairs(const FileRows& validation) {
    RowSet set(prepared::kLeftOutPart, {.use_values = false}, space_);
    set.drops_trained = options_.keeps_repeats && !options_.hides_rejected();
    std::vector<std::pair<EntryColumns, const Lines*>> unknown;
    EntryIndex count = 0;
    const auto add = [&](const EntryColumns& entries, const FileRows& rows) {
      EntryColumns others = set.add(seen_pairs(entries, options_.shows_events(), space_), rows, space_);
      count += others.size;
      if (unknown.empty() || unknown.back().second != rows.file) unknown.emplace_back(EntryColumns(space_), rows.file);
      unknown.back().first.append(std::move(others), space_);
    };
    add(selection_.dropped, training_rows());
    if (!options_.keeps_repeats) {
      add(selection_.test, training_rows());
      add(selection_.validation, training_rows());
      if (validation.file != nullptr) add(validation.file->entries, validation);
    }
    result_.lacks_unknown_left_out = !space_.fits_in_memory(kBytesOfPair * team_.sum(count));
    if (result_.lacks_unknown_left_out) unknown.clear();
    RawRatings pairs;
    for (auto& [entries, file] : unknown) {
      RawRatings more = collect_lines(std::move(entries), *file, false, is_home_, space_);
      if (pairs.size() == 0) std::swap(pairs, more);
      if (more.size() > 0) append(pairs, std::move(more));
    }
    if (writer_ == nullptr) {
      result_.unknown_left_out = std::move(pairs);
    } else if (pairs.size() > 0) {
      prepared::write_lines(std::move(pairs), writer_->block_sink(prepared::kLeftOutLines));
    }
    // Even a worker without rows must create the files.
    if (team_.any(set.known.size > 0)) (void)files_of(sets_.emplace_back(std::move(set)));
  }

  void add_input_lines() {
    RowSet& set = sets_.emplace_back(prepared::kInputPart, MergeRule{.duplicates = Duplicates::kKeep}, space_);
    (void)files_of(set);  // Even a worker without rows must create the files.
    EntryColumns others = set.add(std::move(selection_.input), training_rows(), space_);
    if (!space_.fits_in_memory(2 * kBytesOfPair * team_.sum(others.size))) return;
    other_input_ = collect_lines(std::move(others), inputs_.training, true, is_home_, space_);
    if (writer_ != nullptr && other_input_.size() > 0)
      prepared::write_lines(std::move(other_input_), writer_->block_sink(prepared::kInputLines));
  }

  void add_held_out_file(const char* name, Lines& file, const FoundIds& users, const FoundIds& items,
                         bool is_filtered = false) {
    DataSpec options = options_;
    options.half_life_seconds = 0.0;
    if (is_filtered || !team_.any(file.entries.values.exists())) options.accept_all_values();
    RowSet& set = sets_.emplace_back(name, MergeRule::of_held_out(options_), space_);
    add_file(set, file, users, items, options, files_of(set), space_);
  }

  void add_split(const char* name, const char* key, EntryColumns entries) {
    if (!team_.any(entries.size > 0)) return;
    RowSet& set = sets_.emplace_back(name, MergeRule::of_held_out(options_), space_);
    set.key = key;
    set.drops_trained = options_.duplicates != Duplicates::kKeep && !options_.keeps_repeats;
    const FileRows rows = training_rows();
    set.add_unknown(set.add(std::move(entries), rows, space_), rows, options_.names_unknown, files_of(set), space_);
  }

  /// Merges a bucket of a set beside the training set, whose rows of the same users are `train`.
  [[nodiscard]] Workspace::OrderedStep merge_beside(RowSet& set, std::size_t bucket, const CompressedRows& train,
                                                    ThreadPool& pool) {
    GroupedEntries grouped = sorter_.merge(set, bucket, pool);
    CompressedMatrix& rows = grouped.matrix;
    const EntryIndex merged = set.buckets->entries(bucket) - rows.columns.size();
    const EntryIndex dropped =
        set.drops_trained ? drop_known_pairs(rows, train, set.key != nullptr && options_.shows_events()) : 0;
    PreparedTestFacts facts;
    if (set.is_held_out()) prepared::count_held_out(rows.view(), set.key == nullptr ? &train : nullptr, facts);
    return [this, &set, facts, merged, dropped, bucket, rows = std::move(rows),
            times = std::move(grouped.times)]() mutable {
      set.facts.known += facts.known;
      set.facts.trained += facts.trained;
      set.result.merged += merged;
      set.dropped += dropped;
      if (writer_ == nullptr) {
        set.keep(std::move(rows), std::move(times.times));
      } else {
        files_of(set)->known.append(set.buckets->keys(bucket).begin, rows.view(), times);
      }
      return true;
    };
  }

  /// Adds the next users of the training set to the summary and to the directory. `first` is counted from this worker's
  /// first row.
  void add_users(RowIndex first, GroupedEntries& users) {
    result_.summary.add(sorter_.owners().own.begin + first, users.matrix.view());
    if (team_.size() > 1) {
      const std::size_t wanted = prepared::TrainingSummary::kSampledValues - first_values_.size();
      std::copy_n(users.matrix.values.begin(), std::min(wanted, users.matrix.values.size()),
                  std::back_inserter(first_values_));
      std::vector<MergedEntry> merged = std::exchange(users.times.merged, {});
      for (MergedEntry& one : merged) one.entry += writer_->by_user().entries();
      merged_.write(std::exchange(merged_count_, merged_count_ + merged.size()), merged);
    }
    if (writer_ != nullptr) writer_->by_user().append(first, users.matrix.view(), users.times);
  }

  [[nodiscard]] bool has_found_repeats() const {
    return found_duplicate_pairs(result_.counts) || std::ranges::any_of(sets_, [this](const RowSet& set) {
             return (&set == &sets_.front() || set.key != nullptr) && set.result.merged + set.dropped > 0;
           });
  }

  /// Passes the training interactions on to `items`, or to `for_items` if that is null, unless they are to be
  /// transposed.
  [[nodiscard]] bool sort_users(Buckets* items, EntryColumns& for_items, bool stops_at_repeat) {
    std::optional<data::PairWeightCapping>& saturation = selection_.saturation;
    sorter_.group(sets_, saturation ? &*saturation : nullptr);
    if (saturation && !saturation->detect_extremes()) saturation.reset();
    RowSet& train = sets_.front();
    data::PairWeightCapping::CappedSums saturated;
    sorter_.for_each_bucket(train, [&](std::size_t bucket, ThreadPool& pool) {
      GroupedEntries merged = sorter_.merge(train, bucket, pool);
      if (!options_.keep_times) merged.times = {};
      if (sets_.size() > 1) merged.spare = {};  // The other sets are built in its room.
      const RowIndex first = train.buckets->keys(bucket).begin;
      const RowIndex first_row = sorter_.owners().own.begin + first;
      data::PairWeightCapping::CappedSums capped;
      if (saturation) capped = saturation->cap(merged.matrix.view(), merged.matrix.values, first_row);
      std::vector<Workspace::OrderedStep> others;
      for (RowSet& set : std::span(sets_).subspan(1))
        others.push_back(merge_beside(set, bucket, merged.matrix.view(), pool));
      BucketedEntries dealt;
      if (items != nullptr) {
        const Triples entries = entries_of(merged.matrix, first_row);
        dealt = items->sort_by_bucket(entries, entries.items);
      }
      return [&, bucket, first, first_row, capped, merged = std::move(merged), others = std::move(others),
              dealt = std::move(dealt)]() mutable {
        train.result.merged += train.buckets->entries(bucket) - merged.matrix.columns.size();
        saturated.add(capped);
        for (const Workspace::OrderedStep& finish_other : others) finish_other();
        if (stops_at_repeat && has_found_repeats()) return false;
        add_users(first, merged);
        if (items != nullptr) {
          items->add(dealt);
        } else if (transposes_) {
          by_user_ = std::move(merged);
        } else {
          for_items.append(entries_of(std::move(merged.matrix), first_row, std::move(merged.spare.columns)));
        }
        return true;
      };
    });
    if (stops_at_repeat && team_.any(has_found_repeats())) return false;
    if (saturation) saturation->report(saturated, row_text_, result_.counts);
    return true;
  }

  /// Combines the counts of all workers, and moves what is known of each set to the result.
  void complete_results() {
    BuildCounts& counts = result_.counts;
    counts.merged_duplicates += team_.sum(sets_.front().result.merged);
    prepared::TrainingSummary& summary = result_.summary;
    if (team_.size() > 1) summary.merge_across_team(first_values_, team_);
    summary.items = items_.used();
    if (summary.has_dominant_user()) summary.busiest_user = users_.text(summary.busiest_row);
    for (RowSet& set : std::span(sets_).subspan(1)) {
      HeldOut& held_out = set.result;
      if (writer_ == nullptr && set.name == prepared::kLeftOutPart) result_.left_out = std::exchange(held_out, {});
      if (writer_ == nullptr && set.name == prepared::kInputPart)
        result_.input.emplace(std::exchange(held_out.known, {}), std::move(set.times), std::exchange(other_input_, {}));
      if (!set.is_held_out()) continue;
      PreparedTestFacts& facts = set.facts;
      std::uint64_t merged = held_out.merged;
      std::uint64_t unknown_users = held_out.unknown_users;
      team_.add_up({&facts.known, &facts.trained, &merged, &set.dropped, &unknown_users});
      facts.entries = facts.known + set.unknown;
      facts.user_ids = held_out.user_ids;
      facts.item_ids = held_out.item_ids;
      (set.key != nullptr ? counts.held_out_merged : facts.merged) += merged;
      counts.held_out_known += set.dropped;
      check_dropped_pairs(set.dropped, facts.entries, options_.duplicates, set.key);
      const bool is_test = set.name == prepared::kTestPart;
      if (!is_test) result_.unknown_validation_users = unknown_users;
      (is_test ? result_.test_facts : result_.validation_facts) = facts;
      (is_test ? result_.test_visits : result_.validation_visits) = held_out.visits;
      if (writer_ == nullptr) (is_test ? result_.test : result_.validation) = std::move(held_out);
    }
    sets_.clear();
  }

  void transpose_all() {
    CompressedMatrix by_item = transpose(by_user_.matrix.view(), std::move(by_user_.spare), space_.pool());
    if (writer_ != nullptr) return writer_->by_item().append(0, by_item.view());
    result_.train.emplace(users_.id_map(), items_.id_map(), std::move(by_user_.matrix), std::move(by_item),
                          std::move(by_user_.times));
  }

  /// Sorts and writes the rows of this worker's items, of which `first` is the first.
  void write_items(Buckets& items, RowIndex first) {
    struct Slice {
      std::size_t bucket;
      EntryIndex begin;
      EntryIndex end;
    };
    std::vector<Slice> batches;  // A bucket needs several batches only if it holds a single, very popular item.
    for (std::size_t bucket = 0; bucket < items.size(); ++bucket) {
      space_.for_each_batch(items.entries(bucket), [&](EntryIndex begin, EntryIndex end) {
        batches.push_back({bucket, begin, end});
      });
    }
    const auto sort_batch = [&](std::size_t number, ThreadPool& pool) {
      const auto [bucket, begin, end] = batches[number];
      const RowRange rows = items.keys(bucket);
      Triples batch = items.take(bucket, begin, end);
      for (RowIndex& item : batch.items) item -= first + rows.begin;
      RowEntries entries{std::move(batch.items), std::move(batch.users), std::move(batch.values), {}};
      return [this, rows, matrix = group_stably(std::move(entries), rows.size(), users_.size(), pool).matrix] {
        writer_->by_item().append(rows.begin, matrix.view());
        return true;
      };
    };
    space_.run_ordered(batches.size(), space_.batch_size(), sort_batch, "sorting the interactions by item");
  }

  static constexpr std::uint64_t kBytesOfPair = 50;  ///< What collecting a line without a row takes.

  const Workspace& space_;
  const data::Team& team_;
  const DataSpec& options_;
  prepared::Writer* writer_;
  bool is_home_;  ///< Whether this worker writes the files that are not divided by rows.
  /// Whether all rows are in one matrix in memory, whose transpose then gives the items.
  bool transposes_ = team_.size() == 1 && !space_.is_spilling();
  /// Whether the interactions go straight from the buckets of users to those of items.
  bool deals_items_ = team_.size() == 1 && !transposes_;
  Built& result_;
  Inputs& inputs_;
  Selection& selection_;
  RowIds users_;
  RowIds items_;
  data::IdFormatter row_text_ = [this](Side side, RowIndex row) {
    return (side == Side::kUsers ? users_ : items_).text(row);
  };
  UserSorter sorter_;
  std::vector<RowSet> sets_;  ///< The training set comes first.
  GroupedEntries by_user_;
  RawRatings other_input_;
  KeyCounts
      item_counts_;  ///< With `deals_items_`, the number of interactions of each item before duplicates are merged.
  std::optional<RowOwners> item_owners_;
  /// With several workers, `first_values_` buffers the first interaction values for the summary, and `merged_` buffers
  /// the records of merged duplicates. Both can be used only once the number of interactions on the preceding workers
  /// is known.
  std::vector<float> first_values_;
  Column<MergedEntry> merged_;
  EntryIndex merged_count_ = 0;
};

}  // namespace

std::optional<Built> build(Inputs inputs, DataSpec spec, const Workspace& space, const Destination* to,
                           bool stops_at_repeat) {
  const data::Team& team = space.team();
  Lines& training = inputs.training;
  CONCERTO_CHECK(to != nullptr || (team.size() == 1 && !space.is_spilling()),
                 "a data set in memory is built in memory");
  Built result;
  std::optional<prepared::Writer> writer;
  if (to != nullptr) {
    writer.emplace(team.size() > 1 ? prepared::part_folder(to->directory, team.index()) : to->directory, to->key);
  }
  if (writer && to->stores_source) {
    prepared::write_lines(training, writer->block_sink(prepared::kSourceLines));
    result.has_missing_values =
        training.entries.values.any_of([](float value) { return value == prepared::kMissingValue; });
    result.has_undated_lines = training.entries.times.any_of(data::is_missing_time);
  }
  const bool is_home = to == nullptr || to->homes.homes.at(team.index()) == team.index();
  spec.by_time = spec.by_time && !stops_at_repeat;

  Selection selection = select_training(training, spec, space);
  Assembly assembly(inputs, selection, spec, writer ? &*writer : nullptr, is_home, result, space);
  assembly.add_training_set();
  assembly.add_other_sets();
  if (!assembly.sort(stops_at_repeat)) return std::nullopt;
  if (!writer) return result;

  if (to->complete && is_home) to->complete(result, *writer);
  const prepared::Header& header = writer->commit({spec.duplicates, result.counts.merged_duplicates, spec.events},
                                                  [&space] { space.throw_if_stopped(); });
  if (team.size() > 1) prepared::join_parts(to->directory, header, to->homes, to->key, team);
  return result;
}

HeldOut build_held_out(Lines& file, const IdMap& users, const IdMap& items, const DataSpec& options,
                       const Workspace& space) {
  const EntryIndex lines = file.entries.size;
  RowSet set("", MergeRule::of_held_out(options), space);
  add_file(set, file, look_up(file, Side::kUsers, users, space), look_up(file, Side::kItems, items, space), options,
           nullptr, space);
  CompressedMatrix& known = set.result.known;
  if (space.is_spilling()) {
    // This leaves room for the rows of unknown users too. Unused capacity takes no physical memory.
    known.offsets.reserve(users.size() + set.result.unknown_users + 1);
    known.offsets.push_back(0);
    known.columns.reserve(lines);
    known.values.reserve(options.use_values ? lines : 0);
  }
  const auto row_text = [&](Side side, RowIndex row) { return (side == Side::kUsers ? users : items).text(row); };
  const UserSorter sorter(users.size(), items.size(), row_text, space);
  sorter.group({&set, 1});
  sorter.for_each_bucket(set, [&](std::size_t bucket, ThreadPool& pool) {
    return [&set, bucket, rows = sorter.merge(set, bucket, pool).matrix]() mutable {
      set.result.merged += set.buckets->entries(bucket) - rows.columns.size();
      set.keep(std::move(rows));
      return true;
    };
  });
  return std::move(set.result);
}

}  // namespace concerto::builder

concerto::HeldOut concerto::build_held_out(const RawRatings& raw, const IdMap& users, const IdMap& items,
                                           const DataSpec& options, ThreadPool& pool) {
  const builder::Workspace space(pool);
  builder::Lines file(raw, space);
  return builder::build_held_out(file, users, items, options, space);
}
