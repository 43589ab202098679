// The second half of the builder, and the order of all its steps.
//
// The ids are replaced by rows, and the interactions are distributed to buckets of user rows. Each bucket is sorted,
// has its duplicates merged, and is written. Its interactions then go to buckets of item rows, where they arrive
// already sorted by user. With several workers, each receives the interactions of its own rows and writes them as one
// part of the directory.
#include "data/build/builder.hpp"

#include <algorithm>
#include <array>
#include <iterator>
#include <limits>
#include <numeric>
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
#include "data/build/selection.hpp"
#include "data/pair_sample.hpp"
#include "data/prepared/part_joining.hpp"
#include "data/prepared/stored_lines.hpp"
#include "data/times/visits.hpp"
#include "table/text/times.hpp"

namespace concerto::builder {
namespace {

/// A file and the mappings from its ids to training rows.
struct FileRows {
  const Lines* file;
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

/// A set of interactions on its way to a matrix. Its counts cover only this worker, unless noted otherwise.
struct RowSet {
  RowSet(const char* set_name, const MergeRule& merging, const Workspace& space)
      : name(set_name), rule(merging), known(space) {}

  /// Adds the `entries` whose user and item have rows to `known`, and returns the others with their ids and times.
  [[nodiscard]] EntryColumns add(EntryColumns entries, const FileRows& rows, const Workspace& space) {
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

  /// Merges the duplicates among interactions that `add` has returned, and completes the counts and the visits of
  /// `result`. The interactions go to `files`, or to `result` if that is null. All workers must call this together.
  void add_unknown(EntryColumns entries, const FileRows& rows, bool keeps_names, prepared::HeldOutWriter* files,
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

  [[nodiscard]] bool is_held_out() const { return name == prepared::kTestPart || name == prepared::kValidationPart; }

  /// Appends the next rows to `result.known`.
  void keep(CompressedMatrix rows, std::vector<std::int64_t> more_times = {}) {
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

  std::string name;
  MergeRule rule;
  EntryColumns known;               ///< The interactions that have a user row and an item row, until they are grouped.
  HeldOut result;                   ///< It has interactions only if they are not written to files.
  std::vector<std::int64_t> times;  ///< Those of `result.known`. Only the input lines have any.
  EntryIndex unknown = 0;           ///< The merged interactions with an unknown user or item, on all workers.
  std::optional<Buckets> buckets;
  std::optional<GroupedEntries> surveyed;  ///< The only bucket, if it has already been merged for a survey.
  bool gains_values = false;  ///< Whether interactions without values get some, because repeated pairs are summed.

  // The remaining fields are for the sets beside a training set.
  const char* key = nullptr;  ///< The configuration key of the split that created the set, or null.
  bool drops_trained = false;
  EntryIndex dropped = 0;
  PreparedTestFacts facts;
};

/// Sorts sets by user and merges their duplicates. All workers must call each function together, except for `merge`.
class UserSorter {
 public:
  /// `row_text` returns the id of a row for messages. For users, all workers call it together.
  UserSorter(RowIndex users, RowIndex items, data::IdFormatter row_text, const Workspace& space)
      : items_(items),
        row_text_(std::move(row_text)),
        space_(&space),
        // The users are in random order, so all chunks of user rows are assumed to be the same amount of work.
        owners_(
            Side::kUsers, users, [](RowRange) { return EntryIndex{2}; }, space) {}

  [[nodiscard]] const RowOwners& owners() const noexcept { return owners_; }

  /// Sends the interactions to the owners of their rows, and distributes them to buckets that have the same users in
  /// all `sets`. Also shows the summed weights of the first set to `saturation`, unless that is null.
  void group(std::span<RowSet> sets, data::PairWeightCapping* saturation = nullptr) const {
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

  /// Runs `work` for each bucket of a grouped set like `Workspace::run_ordered`, and names the ids of a refused pair.
  void for_each_bucket(const RowSet& set,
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

  /// Returns the sorted and merged rows of a bucket.
  [[nodiscard]] GroupedEntries merge(RowSet& set, std::size_t bucket, ThreadPool& pool) const {
    GroupedEntries grouped;
    if (set.surveyed) {
      grouped = *std::exchange(set.surveyed, std::nullopt);
    } else {
      Buckets& buckets = set.buckets.value();
      const RowIndex first = owners_.own_rows().begin + buckets.keys(bucket).begin;
      Triples batch = buckets.take(bucket);
      for (std::size_t i = 0; first > 0 && i < batch.size(); ++i) batch.users[i] -= first;
      grouped = group_by_row(
          {std::move(batch.users), std::move(batch.items), std::move(batch.values), std::move(batch.times)},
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

 private:
  /// Makes an extra pass that sums the repeated pairs, if a later step must know about them before its first bucket.
  void survey(RowSet& set, data::PairWeightCapping* saturation) const {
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

  RowIndex items_;
  data::IdFormatter row_text_;
  const Workspace* space_;
  RowOwners owners_;
};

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
void attach_labels(IdColumn& column, const LabelColumn& labels, ThreadPool& pool) {
  if (!column.is_label || column.values.empty()) return;
  const IdRanks used = IdRanks::of(column.values, pool);
  for (std::uint32_t& value : column.values) value = used.rank(value);
  column.labels.clear();
  labels.for_each([&](std::uint32_t position, std::string_view label) {
    if (used.rank(position) != kNoRow) column.labels.emplace_back(label);
  });
}

/// Sorts lines by user and item. Of lines that have neither values nor times, one of each pair is kept unless
/// `keeps_repeats` is set.
void sort_lines(RawRatings& lines, bool keeps_repeats) {
  const auto pair = [&lines](EntryIndex i) { return std::pair(lines.users.values[i], lines.items.values[i]); };
  std::vector<EntryIndex> order(lines.size());
  std::iota(order.begin(), order.end(), 0);
  std::ranges::stable_sort(order, {}, pair);
  if (!keeps_repeats) order.erase(std::ranges::unique(order, {}, pair).begin(), order.end());
  const auto reorder = [&order](auto& column) {
    const auto before = std::exchange(column, {});
    for (std::size_t k = 0; k < order.size() && !before.empty(); ++k) column.push_back(before[order[k]]);
  };
  reorder(lines.users.values);
  reorder(lines.items.values);
  reorder(lines.values);
  reorder(lines.times);
}

/// Returns the lines of all workers with their ids, as `sort_lines` leaves them. The result is empty on a worker that
/// passes false for `wants_them`.
RawRatings collect_lines(EntryColumns entries, const Lines& file, bool keeps_repeats, bool wants_them,
                         const Workspace& space) {
  const data::Team& team = space.team();
  RawRatings pairs;
  pairs.users = file.metadata.users;
  pairs.items = file.metadata.items;
  pairs = as_ratings(entries.take(0, entries.size), std::move(pairs));
  sort_lines(pairs, keeps_repeats);
  attach_labels(pairs.users, file.user_labels, space.pool());
  const auto labels_before = static_cast<std::uint32_t>(team.sum_before(pairs.users.labels.size()));
  for (std::uint32_t& user : pairs.users.values) user += labels_before;

  data::Message own;
  append_fields(own, std::exchange(pairs.users.values, {}), std::exchange(pairs.items.values, {}),
                std::exchange(pairs.values, {}), std::exchange(pairs.times, {}));
  for (const std::string& label : std::exchange(pairs.users.labels, {})) append_fields(own, label);
  std::vector<data::Message> messages;
  for (const int wants : team.gather(wants_them ? 1 : 0)) messages.push_back(wants != 0 ? own : data::Message());
  for (const data::Message& message : team.exchange(std::move(messages))) {
    if (message.empty()) continue;
    RecordDecoder reader(message);
    Triples more;
    reader.read_trusted(more.users, more.items, more.values, more.times);
    append_array_to(pairs.users.values, std::move(more.users));
    append_array_to(pairs.items.values, std::move(more.items));
    append_array_to(pairs.values, std::move(more.values));
    append_array_to(pairs.times, std::move(more.times));
    while (!reader.is_at_end()) reader.read_trusted(pairs.users.labels.emplace_back());
  }
  attach_labels(pairs.items, file.item_labels, space.pool());
  return pairs;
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

/// Returns the interactions of a matrix whose first row is the user `first`.
Triples entries_of(CompressedMatrix by_user, RowIndex first) {
  Triples entries{{}, std::move(by_user.columns), std::move(by_user.values), {}};
  entries.users.reserve(entries.items.size());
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
    if (!transposes_) {
      item_counts_ = KeyCounts(items_.size());
      item_counts_.count(train, Side::kItems, IdRanks::all_below(items_.size()), 0, space_);
      item_counts_.merge_across_team(team_);
    }
    const auto work_of = [this](RowRange chunk) {
      EntryIndex sum = chunk.size();
      for (RowIndex item = chunk.begin; !transposes_ && item < chunk.end; ++item) sum += item_counts_[item];
      return sum;
    };
    const RowOwners& item_owners = item_owners_.emplace(Side::kItems, items_.size(), work_of, space_);
    if (writer_ == nullptr) return;
    writer_->set_rows(sorter_.owners().row_layout(), item_owners.row_layout());
    for (std::size_t section = 0; section < RowIds::kSections; ++section) {
      const std::string name = team_.size() == 1 ? "users.ids" : prepared::kUserIdSection + std::to_string(section);
      users_.write_section(section, writer_->sink(name));
      if (is_home_) items_.write_section(section, writer_->sink("items.ids"));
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
    const RowRange own = item_owners_.value().own_rows();
    std::optional<Buckets> items;
    if (space_.is_spilling()) items.emplace(item_counts_, own, space_);
    EntryColumns for_items(space_);
    if (!sort_users(team_.size() == 1 && items ? &*items : nullptr, for_items, stops_at_repeat)) return false;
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
    item_owners_->send(for_items);
    if (items) {
      items->add_all(for_items, Side::kItems, IdRanks::all_below(own.size()), own.begin);
      for_items.clear();
    } else {
      items.emplace(std::move(for_items), own.size(), space_);
    }
    write_items(*items, own.begin);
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
    std::optional<IdHashes> hashes;
    if (writer_ != nullptr)
      hashes.emplace(inputs_.training.hashes(Side::kUsers), inputs_.training.hashes(Side::kItems));
    PairSample own;
    space_.run_batches_ordered(entries.size, [&](EntryIndex begin, EntryIndex end, ThreadPool& pool) {
      Triples batch{entries.users.take(begin, end), entries.items.take(begin, end), {}, {}};
      PairSample sample = hashes ? sample_of_batch(batch.users, batch.items, *hashes) : PairSample();
      replace_by_rows(batch.users, users_.lookup(), pool);
      replace_by_rows(batch.items, items_.lookup(), pool);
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
    std::vector<std::string>& ids = result_.counts.filtered_items;
    for (const std::uint32_t id : distinct_ids(selection_.dropped, Side::kItems, space_, team_)) {
      if (!items_.is_used(id)) ids.push_back(inputs_.training.id_text(Side::kItems, id));
    }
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
      for (const auto count : kTestCounts) set.facts.*count += facts.*count;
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
    result_.summary.add(sorter_.owners().own_rows().begin + first, users.matrix.view());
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
      const RowIndex first_row = sorter_.owners().own_rows().begin + first;
      data::PairWeightCapping::CappedSums capped;
      if (saturation) capped = saturation->cap(merged.matrix.view(), merged.matrix.values, first_row);
      std::vector<Workspace::OrderedStep> others;
      for (RowSet& set : std::span(sets_).subspan(1))
        others.push_back(merge_beside(set, bucket, merged.matrix.view(), pool));
      BucketedEntries dealt;
      if (!transposes_) dealt.entries = entries_of(merged.matrix, first_row);
      if (items != nullptr) dealt = items->sort_by_bucket(dealt.entries, dealt.entries.items);
      return [&, bucket, first, capped, merged = std::move(merged), others = std::move(others),
              dealt = std::move(dealt)]() mutable {
        train.result.merged += train.buckets->entries(bucket) - merged.matrix.columns.size();
        saturated.add(capped);
        for (const Workspace::OrderedStep& finish_other : others) finish_other();
        if (stops_at_repeat && has_found_repeats()) return false;
        add_users(first, merged);
        items != nullptr ? items->add(dealt) : for_items.append(std::move(dealt.entries));
        if (transposes_) by_user_ = std::move(merged);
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
      for (const auto count : kTestCounts) facts.*count = team_.sum(facts.*count);
      facts.entries = facts.known + set.unknown;
      facts.user_ids = held_out.user_ids;
      facts.item_ids = held_out.item_ids;
      (set.key != nullptr ? counts.held_out_merged : facts.merged) += team_.sum(held_out.merged);
      const EntryIndex dropped = team_.sum(set.dropped);
      counts.held_out_known += dropped;
      check_dropped_pairs(dropped, facts.entries, options_.duplicates, set.key);
      const bool is_test = set.name == prepared::kTestPart;
      if (!is_test) result_.unknown_validation_users = team_.sum(held_out.unknown_users);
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
  static constexpr std::array kTestCounts{&PreparedTestFacts::known, &PreparedTestFacts::trained};

  const Workspace& space_;
  const data::Team& team_;
  const DataSpec& options_;
  prepared::Writer* writer_;
  bool is_home_;  ///< Whether this worker writes the files that are not divided by rows.
  /// Whether all rows are in one matrix in memory, whose transpose then gives the items.
  bool transposes_ = team_.size() == 1 && !space_.is_spilling();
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
  KeyCounts item_counts_;  ///< The number of interactions of each item on all workers, before duplicates are merged.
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
