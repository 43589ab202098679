// See training_data.hpp.
#include "load/training_data.hpp"

#include <algorithm>
#include <array>
#include <filesystem>
#include <span>
#include <system_error>
#include <tuple>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/checksum.hpp"
#include "base/system/pages.hpp"
#include "data/build/builder.hpp"
#include "data/local_rows.hpp"
#include "data/partition.hpp"
#include "data/prepared/stored_lines.hpp"
#include "data/times/time_batches.hpp"
#include "events/interactions.hpp"
#include "io/storage/listing_cache.hpp"
#include "io/storage/storage.hpp"
#include "load/prepared_source.hpp"
#include "load/user_items.hpp"
#include "load/value_checks.hpp"
#include "load/value_meaning.hpp"
#include "table/bytes/file_source.hpp"
#include "table/bytes/part_files.hpp"
#include "table/layout/events.hpp"
#include "train/metrics/metrics.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

constexpr std::uint64_t kBytesOfAge = 12;  // An entry then has a time and a weight.
constexpr std::uint64_t kBytesOfStoredLine = 24;

void require_loading_memory(std::uint64_t bytes, const MemoryBudget& budget, const std::string& file) {
  const std::uint64_t have = memory_left(budget);
  if (bytes <= have) return;
  const auto percent = static_cast<unsigned>(100.0 * static_cast<double>(have) / static_cast<double>(bytes));
  const std::string share = percent == 0 ? "" : fmt::format(" (at most {}% would fit)", percent);
  throw memory_error(bytes, have, budget, "loading " + file,
                     "training will need even more; to load the file, use less data" + share);
}

void end_if_stopped(const std::stop_token& stop) {
  if (stop.stop_requested()) throw Error(ErrorCode::kCancelled, "stopped while loading data; nothing was saved");
}

std::uint64_t combined(std::uint64_t first, std::uint64_t second) {
  const std::array<std::uint64_t, 2> both = {first, second};
  return checksum(std::as_bytes(std::span(both)));
}

/// Returns those of `all` times, which may be none, that belong to the entries of `users`.
std::vector<std::int64_t> times_of_rows(const RowLengths& lengths, std::span<const std::int64_t> all,
                                        std::span<const RowRange> users) {
  std::vector<std::int64_t> times;
  for (const RowRange rows : all.empty() ? users.first(0) : users)
    times.insert(times.end(), all.data() + lengths.offsets[rows.begin], all.data() + lengths.offsets[rows.end]);
  return times;
}

LoadedHeldOut set_in_memory(std::optional<HeldOut> entries) {
  return entries ? LoadedHeldOut(std::make_shared<HeldOut>(*std::move(entries))) : LoadedHeldOut();
}

LoadedHeldOut stored_set(const Loader& loader, const PreparedSource& source, const std::string& name) {
  const std::uint64_t unknown_users =
      name == prepared::kTestPart ? source.files->header().test_unknown_users : source.record.unknown_validation_users;
  LoadedHeldOut set(prepared::open_part(source.files, name, unknown_users));
  if (!set.is_there()) return set;
  if (!loader.rules.use_values) set.ignore_values();
  if (expects_cold_ids(loader.data))
    set.read_names = std::bind_front(&PreparedDirectory::named_unknown_of, source.files, name);
  set.digest = source.files->digest_of(name, /*with_offsets=*/false);
  return loader.role == LoaderRole::kSingleProcess ? set_in_memory(set.read()) : set;
}

/// With `train`, this also counts the pairs that are in both.
PreparedTestFacts facts_of_set(const LoadedHeldOut& set, const Dataset* train = nullptr) {
  PreparedTestFacts facts;
  if (set.whole) facts = {0, 0, 0, set.whole->user_ids, set.whole->item_ids};
  if (set.whole && train == nullptr) prepared::count_held_out(set.whole->known.view(), nullptr, facts);
  if (const RowIndex users = set.facts().users; train != nullptr && users > 0) {
    for (const RowRange batch : cut_batches(users, 8 * (1 + train->entries() / users))) {
      const std::vector rows{batch};
      const SharedRows trained(train->local_rows(Side::kUsers, rows));
      prepared::count_held_out(set.of_users(rows, false, LocalRows(rows)).known.view(), &trained.rows, facts);
      train->drop_pages();
    }
  }
  facts.known = set.facts().known_entries;
  facts.entries = set.facts().entries();
  return facts;
}

/// Returns the rules for a held-out file. The other arguments describe the training file.
FileRules held_out_rules(const Loader& loader, FileFormat format, const ReadAs& training) {
  const DataConfig& data = loader.data;
  const DataSpec& rules = loader.rules;
  // The settings that a prepared directory supplies were meant for another file.
  const bool is_prepared = Dataset::is_prepared(data.train);
  const ReadOptions stored =
      is_prepared ? layout_options(PreparedSource(data.train, *loader.pool).record.settings) : ReadOptions();
  const FileLayouts layouts(training.is_by_contents ? data_config_to_store(data, format, training) : data,
                            is_prepared && stored.columns == layout_options(data).columns);
  FileRules beside{read_options(data, rules), dataset_options(data, rules), std::nullopt, layouts, loader.log};
  const bool is_detectable = stored.format != FileFormat::kAdjacency && stored.format != FileFormat::kLibmf;
  if (beside.reading.format == stored.format && is_detectable) beside.reading.format = FileFormat::kAuto;
  beside.reading.expects_adjacency = format == FileFormat::kAdjacency;
  beside.reading.declared_users = beside.reading.declared_items = 0;  // Further ids are unknown, and no error.
  beside.reading.need_values = beside.reading.need_values && (rules.need_values || !is_prepared);
  beside.reading.missing_value = 1.0F;
  beside.reading.dates.earlier_order = training.date_order;
  beside.building.keep_times = false;
  beside.building.wants_times = rules.is_implicit && rules.wants_times;  // They order the visits of new users.
  return beside;
}

/// Returns the rules for the lines of the validation file. They get the times and values that the training file has.
FileRules validation_rules(const Loader& loader, bool has_times, bool has_values, FileFormat format,
                           const ReadAs& training) {
  const std::string& file = loader.data.validation_file;
  FileRules how = held_out_rules(loader, format, training);
  how.log = {};
  how.building.wants_times = false;
  const bool needs_times = loader.rules.key_requiring_times != nullptr;
  how.reading.keep_times =
      has_times && (needs_times || !recognize(file, how.layouts.options_for(how.reading, file)).columns.time.empty());
  how.reading.may_lack_times = !needs_times;
  how.reading.need_values = loader.rules.use_values && has_values;
  return how;
}

/// Reads a test or validation file into the rows of the training set, and sets its `facts`.
LoadedHeldOut read_held_out_file(const Loader& loader, const std::string& file, const LoadedData& loaded,
                                 PreparedTestFacts& facts, std::vector<VisitEntry>& visits) {
  end_if_stopped(loader.stop);
  const Dataset& train = loaded.train;
  LoadedHeldOut set;
  if (loader.role != LoaderRole::kSingleProcess && Dataset::is_prepared(file) && file != loader.data.train &&
      has_same_ids(Dataset::open(file, *loader.pool).dataset, train.users(), train.items()))
    set = stored_set(loader, PreparedSource(file, *loader.pool), prepared::kTestPart);
  if (!set.is_there()) {
    require_loading_memory(predict_part_bytes(file, loader.rules.use_values), loader.budget, file);
    set = set_in_memory(load_with_id_maps(file, train.users(), train.items(),
                                          held_out_rules(loader, loaded.format, loaded.read_as), PreparedPart::kTest,
                                          *loader.pool));
    visits = set.whole->visits;
  }
  facts = facts_of_set(set, loader.role == LoaderRole::kWorker ? nullptr : &train);
  if (set.whole) facts.merged = set.whole->merged;
  return set;
}

/// Appends the lines of the validation file to `file`, without those of the users who are erased in `events`.
void join_validation_file(const Loader& loader, const EventState& events, builder::Lines& file,
                          builder::Workspace& space) {
  const DataConfig& data = loader.data;
  const data::Team& team = space.team();
  const bool has_times = team.any(file.entries.times.exists());
  const FileRules rules = validation_rules(loader, has_times, team.any(file.entries.values.exists()),
                                           file.metadata.format, file.metadata.read_as);
  builder::Lines more = builder::read_lines(
      data.validation_file, rules.layouts.options_for(rules.reading, data.validation_file), space, &file);
  // The stored filters and the stored split by time are applied again, and must leave these lines in the training set.
  // Such lines are always in memory.
  if (builder::EntryColumns& added = more.entries; Dataset::is_prepared(data.train)) {
    if (const auto kept = data.min_value ? data.min_value : data.max_value; kept && !added.values.exists())
      added.values.put(0, std::vector(added.size, static_cast<float>(*kept)));
    if (has_times && !added.times.exists() && splits_by_time(data))
      added.times.put(0, std::vector(added.size, std::ranges::min(file.entries.times.in_memory())));
  }
  add_interactions(more, {{}, events}, space);
  builder::append_lines(file, std::move(more), space);
}

/// Gives stored data the times that the run has a use for. Workers read them when they need them.
void add_stored_times(const Loader& loader, const PreparedDirectory& files, Dataset& train) {
  const DataSpec& rules = loader.rules;
  if (!files.header().has_times || loader.role != LoaderRole::kSingleProcess) return;
  const bool is_needed = rules.keep_times || rules.is_automatic;
  const bool is_wanted = rules.wants_times || (rules.keep_left_out && rules.use_values);
  if (!is_needed && (!is_wanted || train.is_streamed() || !can_fit_timestamps(train.entries(), loader.budget))) return;
  const std::array users{RowRange{0, files.header().users}};
  const EntryIndex repeats = rules.needs_repeat_times() ? files.header().merging.merged : 0;
  require_loading_memory(train.entries() * sizeof(std::int64_t) + repeats * sizeof(MergedEntry), loader.budget,
                         "the timestamps of " + loader.data.train);
  EntryTimes times{files.times(train.by_user(), users), {}};
  times.merged.reserve(repeats);
  if (repeats > 0)
    for_each_repeat(train, &files, users, [&times](const MergedEntry& one) { times.merged.push_back(one); });
  train.set_times(std::move(times));
}

/// Completes the record of a directory that stores no summary. A worker knows only the lengths of the rows.
void survey_stored(const Loader& loader, LoadedData& loaded) {
  const Dataset& train = loaded.train;
  const RowLengths lengths = train.lengths(Side::kUsers);
  const CompressedRows rows = loader.role == LoaderRole::kSingleProcess
                                  ? train.by_user()
                                  : CompressedRows{lengths.rows, 0, lengths.offsets, {}, {}};
  prepared::TrainingSummary& summary = loaded.summary;
  summary.add(0, rows);
  summary.items = train.lengths(Side::kItems).rows_with_entries();
  if (summary.has_dominant_user()) summary.busiest_user = train.users().text(summary.busiest_row);
  summary.set_latest_time(data::TimeBatches::from_span(train.times().times).sample());
  loaded.test_facts = facts_of_set(loaded.test);
  if (rows.values.empty() || !loader.rules.use_values || !loader.data.events.empty()) return;
  log_outliers(rows, train.users(), train.items(), dataset_options(loader.data, loader.rules), loader.data.train,
               R"(prepare the data again to cap outliers, or set data.outliers = "keep")", loader.log);
}

/// Maps a directory whose matrices suit the run, or opens it for a worker.
LoadedData take_stored(const Loader& loader, const PreparedSource& source, bool streams) {
  const PreparedDirectory& files = *source.files;
  LoadedData loaded;
  static_cast<DataRecord&>(loaded) = source.record;
  loaded.merging = files.header().merging;
  loaded.pairs = files.pairs();
  if (loader.role != LoaderRole::kSingleProcess) {
    loaded.train = Dataset::open(source.files).dataset;
    loaded.stored = source.files;
  } else {
    loaded.train = Dataset::map(loader.data.train, *loader.pool, streams).dataset;
  }
  add_stored_times(loader, files, loaded.train);
  loaded.test = stored_set(loader, source, prepared::kTestPart);
  loaded.validation = stored_set(loader, source, prepared::kValidationPart);
  if (source.record.lacks_lines) survey_stored(loader, loaded);
  if (loader.rules.keep_left_out) {
    if (LoadedHeldOut set = stored_set(loader, source, prepared::kLeftOutPart); set.is_there())
      loaded.left_out.push_back(std::move(set));
    if (!loaded.stored && files.has_file(prepared::kLeftOutLines))
      loaded.unknown_left_out = prepared::open_lines(files, prepared::kLeftOutLines).read_all();
  }
  const DataSpec spec = source.spec_of_run(loader.data, loader.rules);
  const bool has_room = !streams && can_fit_timestamps(loaded.train.entries(), {loader.budget.configured_bytes});
  const bool needs_lines = source.needs_input_lines(spec);
  if (needs_lines && has_room && source.has_input_lines()) loaded.stored_input = source.files;
  loaded.lacks_input = !source.record.read_as.columns.time.empty() && spec.updates_need_times() &&
                       (needs_lines ? !loaded.stored_input : !has_room || !files.header().has_times);
  if (!expects_cold_ids(loader.data)) loaded.counts.filtered_items.clear();
  if (source.record.use_values && !loader.rules.use_values) {
    loaded.train.ignore_values();
    loaded.counts.capped = loaded.counts.late;
    loaded.counts.outliers.resize(loaded.counts.late > 0 ? 1 : 0);
  }
  return loaded;
}

/// Describes the data for comparison with that of other workers. `digest` is that of the training set.
std::vector<DataPart> data_parts(const LoadedData& loaded, const DataConfig& data, std::uint64_t digest) {
  const Dataset& train = loaded.train;
  std::vector<DataPart> parts{{"data.train", digest,
                               fmt::format("{} users, {} items, {} entries", train.lengths(Side::kUsers).rows,
                                           train.lengths(Side::kItems).rows, train.entries())}};
  const auto add = [&](const char* key, const std::string& file, const LoadedHeldOut& set) {
    if (!set.is_there()) return;
    const EntryIndex entries = set.facts().entries();
    const std::uint64_t of_pairs =
        set.whole ? prepared::digest_of(set.whole->known.view(), /*with_offsets=*/false) : set.digest;
    const std::uint64_t own = combined(of_pairs, entries);
    if (file.empty()) {
      parts.front().digest = combined(parts.front().digest, own);
    } else {
      parts.push_back({key, own, fmt::format("{} entries", entries)});
    }
  };
  add("data.test", data.test, loaded.test);
  add("data.validation", data.validation_file, loaded.validation);
  return parts;
}

/// Outliers among held-out ratings are not capped, because that would falsify the metrics.
void check_held_out_ratings(const Loader& loader, const std::string& file, const LoadedHeldOut& set,
                            const Dataset& train) {
  if (loader.rules.is_implicit || file.empty() || !set.is_there()) return;
  const std::uint64_t bytes = 8 * set.facts().entries() + 32 * std::uint64_t{set.facts().users};
  if (!set.whole && (loader.role == LoaderRole::kWorker || bytes > memory_left(loader.budget) / 2)) return;
  const auto whole = set.whole ? set.whole : std::make_shared<HeldOut>(set.read());
  log_outliers(whole->known.view(), train.users(), train.items(), dataset_options(loader.data, loader.rules), file,
               "correct the file, because such a value dominates the error metrics", loader.log);
}

/// Adds the validation file and checks everything. A training set that is not in memory comes with its `digest`.
LoadedData completed_data(Loader loader, LoadedData loaded, std::optional<std::uint64_t> digest = {}) {
  loaded.complete_limits(loader.data);
  const DataConfig& data = loader.data;
  // A directory without its lines does not store its test pairs as seen.
  if (loader.rules.hides_held_out() && loaded.test.is_there() && Dataset::is_prepared(data.train) &&
      (data.test.empty() || is_same_directory(data.test, data.train)) &&
      PreparedSource(data.train, *loader.pool).record.lacks_lines)
    loaded.left_out.push_back(loaded.test);
  if (!data.validation_file.empty() && !loader.rules.trains_on_validation && !loaded.validation.is_there()) {
    loaded.validation =
        read_held_out_file(loader, data.validation_file, loaded, loaded.validation_facts, loaded.validation_visits);
    if (loader.rules.hides_held_out()) loaded.left_out.push_back(loaded.validation);
    if (loader.rules.hides_held_out() && !Dataset::is_prepared(data.validation_file)) {
      RawRatings lines = read_entries(
          data.validation_file, validation_rules(loader, false, false, loaded.format, loaded.read_as), *loader.pool);
      lines.values = std::vector<float>();
      add_interactions(lines, read_erasures(data.event_store));
      if (loaded.unknown_left_out.size() > 0) append(lines, std::move(loaded.unknown_left_out));
      loaded.unknown_left_out = std::move(lines);
    }
  }
  end_if_stopped(loader.stop);
  check_held_out_ratings(loader, data.test, loaded.test, loaded.train);
  check_held_out_ratings(loader, data.validation_file, loaded.validation, loaded.train);
  check_data(loaded, data, loader.rules, loader.log);
  if (loader.role != LoaderRole::kSingleProcess)
    loaded.parts = data_parts(loaded, data, digest ? *digest : prepared::digest_of(loaded.train.by_user()));
  release_freed_memory();
  loaded.train.drop_pages();
  return loaded;
}

/// Returns the path of the test set, or an empty string if the test set is split from the training data or there is
/// none.
std::string test_file_of(const DataConfig& data, const PreparedSource* source) {
  if (source == nullptr) return data.test;
  if (source->record.settings.splits_test() && is_same_directory(data.test, data.train)) return "";
  return data.test.empty() && source->has_separate_test() ? data.train : data.test;
}

/// Writes the `DataRecord` and the sample of training pairs. Also discards the stored input lines if the matrices
/// turned out to hold all of them.
void complete_directory(const DataRecord& record, prepared::Writer& writer) {
  if (record.is_lossless()) writer.discard(prepared::kSourceLines);
  const std::string bytes = encode_record(record);
  writer.file(prepared::kRecordName).append(0, std::as_bytes(std::span(bytes)));
  if (const std::string& order = record.read_as.date_order; !order.empty())
    writer.file(prepared::kDateOrderName).append(0, std::as_bytes(std::span(order)));
  writer.file(prepared::kPairsName).append(0, std::as_bytes(std::span(record.pairs.lowest)));
}

/// Takes data.train, or other lines in its place, through the builder.
class Building {
 public:
  Building(Loader loader, std::optional<RawRatings> lines, builder::Workspace& space, const builder::Destination* to)
      : loader_(std::move(loader)), lines_(std::move(lines)), space_(space), to_(to) {
    if (!lines_ && Dataset::is_prepared(data_.train)) source_.emplace(data_.train, *loader_.pool);
    test_ = test_file_of(data_, source_ ? &*source_ : nullptr);
  }

  [[nodiscard]] LoadedData run() && {
    const ReadAs found = lines_    ? lines_->read_as
                         : source_ ? source_->record.read_as
                                   : recognize(data_.train, read_options(data_, rules_));
    const bool has_times = lines_ || (source_ ? source_->has_times() : !found.columns.time.empty());
    if (!has_times && !source_ && rules_.key_requiring_times != nullptr)
      throw Error(ErrorCode::kBadInput,
                  fmt::format("timestamps are required, but no timestamp column was found in {}; set data.columns.time",
                              data_.train),
                  rules_.key_requiring_times);
    const EntryIndex entries = lines_ ? 0 : source_ ? source_->line_count() : estimate_entries(data_.train);
    how_ = training_rules(found, has_times, entries);
    team_.run_together([&] {
      if (!lines_) begin(has_times, entries);
      if (team_.index() == 0 && !data_.event_store.empty()) read_events();
    });
    describing_ = source_ ? Log() : how_.log;

    read_and_build(std::bind_front(&Building::read, this), std::bind_front(&Building::build, this), how_, space_);
    loaded_.lacks_input |= how_.stores_times && !loaded_.has_read_times && !loaded_.read_as.columns.time.empty();
    loaded_.merging = {how_.building.duplicates, loaded_.counts.merged_duplicates, data_.events};
    if (to_ == nullptr && !test_.empty())
      loaded_.test = read_held_out_file(loader_, test_, loaded_, loaded_.test_facts, loaded_.test_visits);
    return std::move(loaded_);
  }

 private:
  static constexpr const char* kHowToShare =
      "to share this work, use several files, uncompressed CSV in UTF-8, or Parquet with several row groups";

  /// Returns the rules for reading the training lines, and notes them in the record, as well as later warnings.
  [[nodiscard]] FileRules training_rules(const ReadAs& found, bool has_times, EntryIndex entries) {
    if (source_) source_->check(data_, rules_, log_);
    loaded_.settings = data_;
    loaded_.is_implicit = rules_.is_implicit;
    loaded_.use_values = rules_.use_values;
    loaded_.keeps_repeats = rules_.keeps_repeats;
    loaded_.names_objective = rules_.names_objective;
    FileRules how{read_options(data_, rules_), dataset_options(data_, rules_)};
    how.log = Log([this](LogLevel level, const std::string& line) {
      level == LogLevel::kWarning ? log_.warn(loaded_.reading_warnings.emplace_back(line)) : log_.info(line);
    });
    DataSpec& spec = how.building;
    const bool has_room = rules_.is_automatic || rules_.is_for_any_run ||
                          !team_.any(!can_fit_timestamps(entries, {loader_.budget.configured_bytes}));
    spec.wants_times = rules_.wants_times && has_times && has_room;
    spec.has_amounts = may_hold_amounts(found);
    spec.is_updatable = rules_.keep_left_out && has_room;
    const bool should_store_times = has_times && (rules_.is_for_any_run || spec.updates_need_times());
    how.stores_times = should_store_times && spec.is_updatable;
    how.needs_valid_times = spec.wants_times || (how.stores_times && rules_.is_implicit && !rules_.is_for_any_run);
    loaded_.lacks_input = should_store_times && !has_room;
    spec.keeps_places = to_ != nullptr && (rules_.is_for_any_run || rules_.keep_times || spec.wants_times);
    how.reading.keep_times =
        lines_ || (source_ && has_times && source_->record.lacks_lines);  // These are built in one attempt.
    if (!source_) return how;
    if (!source_->record.use_values) how.building.use_values = false;
    if (source_->record.settings.splits_test())
      how.building.splits.test = held_out_splits(source_->record.settings).test;
    return how;
  }

  /// Checks that the lines can be joined and, if they cannot be spilled, that they fit in memory. Then says that the
  /// work begins.
  void begin(bool has_times, EntryIndex entries) {
    if (loader_.joins_validation_file()) require_joinable_validation(data_, rules_, "data.validation");
    const std::string name = source_ ? source_->name_with_reason(data_, rules_) : data_.train;
    if (!space_.is_limited()) {
      std::uint64_t bytes = source_ ? kBytesOfStoredLine * entries
                                    : predict_loading_bytes(data_.train, rules_.use_values, data_.users + data_.items);
      if (has_times && (source_ || rules_.key_requiring_times != nullptr || rules_.is_automatic || how_.stores_times))
        bytes += kBytesOfAge * entries;
      if (loader_.joins_validation_file()) bytes += predict_loading_bytes(data_.validation_file, rules_.use_values, 0);
      if (to_ != nullptr && !test_.empty()) bytes += predict_part_bytes(test_, rules_.use_values);
      require_loading_memory(bytes, loader_.budget, name);
    }
    if (team_.size() == 1)
      return log_.info("reading " + name +
                       (space_.is_spilling() ? "; the data may not fit in memory, so it is spilled to disk" : ""));
    log_.info(fmt::format("reading {} with {} workers", name, team_.size()));
    const std::vector<data::PartFile> files = source_ ? std::vector<data::PartFile>() : data::list_part_files(name);
    has_advised_ = files.size() == 1 && data::is_compressed(files.front().path);
    if (has_advised_)
      log_.info(fmt::format("{} is one compressed stream, so one worker parses it; {}", name, kHowToShare));
  }

  void read_events() {
    EventStore store(data_.event_store);
    events_ = read_interactions(store, {}, data_.event_position > 0 ? data_.event_position : EventStore::kEnd,
                                {dataset_options(data_, rules_), !rules_.is_implicit}, log_, data_.event_archive);
    if (rules_.use_values && data_.events.empty())
      events_.cap = make_value_capper(!rules_.is_implicit, store.address(), log_);
  }

  [[nodiscard]] builder::Lines read_source(const ReadOptions& options) {
    if (lines_) return {*std::move(lines_), space_};
    if (!source_) return builder::read_lines(data_.train, options, space_);
    return builder::read_lines(source_->lines(options, team_.share()), space_);
  }

  /// Sets the limits that drop the marks for "not rated", also from held-out files and from later updates.
  void drop_marks(const ValueLevels& levels) {
    DataSpec& spec = how_.building;
    std::tie(spec.min_value, spec.max_value) = limits_without_marks(levels);
    loaded_.settings.min_value = spec.min_value;
    loaded_.settings.max_value = spec.max_value;
    loaded_.complete_limits(loader_.data);
    for (const auto& [value, count] : levels) {
      if (spec.accepts(value)) continue;
      log_.info(fmt::format(
          R"({} ratings of {:g} mean "not rated", so they only count as seen; to fit them, pass --{}-value {:g})",
          count, value, spec.is_too_low(value) ? "min" : "max", spec.is_too_low(value) ? value : 2 * value));
    }
  }

  /// Returns the training lines, followed by the events of the store and a validation file that is trained on.
  [[nodiscard]] builder::Lines read(const ReadOptions& options) {
    constexpr double kUnevenShare = 1.8;
    builder::Lines file = read_source(options);
    const RawRatings& about = file.metadata;
    log_file_layout({}, about.read_as, std::exchange(describing_, {}));
    data::require_clear_events(about.read_as, data_.train);
    const double share =
        static_cast<double>(team_.max(file.parsed)) / static_cast<double>(team_.sum(file.entries.size));
    if (share * static_cast<double>(team_.size()) > kUnevenShare && !std::exchange(has_advised_, true))
      log_.info(fmt::format("one worker parsed {:.0f}% of {}; {}", 100.0 * share, data_.train, kHowToShare));
    loaded_.format = about.format;
    loaded_.read_as = about.read_as;
    loaded_.shape_users = about.shape_users;
    loaded_.shape_items = about.shape_items;
    loaded_.has_read_times = team_.any(file.entries.times.exists());
    if (drops_marks(how_.building, about.read_as)) drop_marks(count_levels(file.entries.values, team_));
    if (!data_.event_store.empty()) add_interactions(file, events_, space_);
    if (loader_.joins_validation_file()) join_validation_file(loader_, events_.state, file, space_);
    end_if_stopped(loader_.stop);
    return file;
  }

  /// Gives the builder the held-out files that a directory stores. Each is described once, even if it is read again.
  void add_held_out_files(builder::Inputs& inputs) {
    FileRules beside = held_out_rules(loader_, loaded_.format, loaded_.read_as);
    if (std::exchange(has_described_held_out_, true)) beside.log = {};
    const auto read_into = [&](const std::string& path, std::optional<builder::Lines>& input) {
      const auto keep = [&](builder::Lines file, const DataSpec& /*options*/, bool stops_at_repeat) {
        if (stops_at_repeat && builder::has_repeats(file)) return false;
        input = std::move(file);
        return true;
      };
      read_held_out_and_build(path, keep, beside, space_, &inputs.training);
    };
    inputs.is_test_filtered = !test_.empty() && Dataset::is_prepared(test_);
    if (inputs.is_test_filtered) {
      inputs.test = builder::lines_of_first_worker(stored_test_lines(test_, beside, *loader_.pool), space_);
    } else if (!test_.empty()) {
      read_into(test_, inputs.test);
    }
    // With an event store, each worker reads the validation file itself and omits the users who have been erased by
    // then.
    if (loader_.role != LoaderRole::kSingleProcess && !rules_.trains_on_validation && data_.event_store.empty() &&
        loader_.is_text(data_.validation_file))
      read_into(data_.validation_file, inputs.validation);
  }

  [[nodiscard]] bool build(builder::Lines file, const DataSpec& spec, bool stops_at_repeat) {
    builder::Inputs inputs{std::move(file)};
    std::optional<builder::Destination> to;
    if (to_ != nullptr) {
      add_held_out_files(inputs);
      to = *to_;
      to->complete = [this](const prepared::BuildResults& results, prepared::Writer& writer) {
        static_cast<prepared::BuildResults&>(loaded_) = results;
        complete_directory(loaded_, writer);
      };
    }
    std::optional<builder::Built> built =
        builder::build(std::move(inputs), spec, space_, to ? &*to : nullptr, stops_at_repeat);
    if (!built) return false;
    static_cast<prepared::BuildResults&>(loaded_) = static_cast<const prepared::BuildResults&>(*built);
    if (built->train) loaded_.train = *std::move(built->train);
    loaded_.test = set_in_memory(std::move(built->test));
    loaded_.validation = set_in_memory(std::move(built->validation));
    if (built->left_out) loaded_.left_out.push_back(set_in_memory(std::move(built->left_out)));
    loaded_.unknown_left_out = std::move(built->unknown_left_out);
    loaded_.input = std::move(built->input);
    return true;
  }

  Loader loader_;  ///< A copy, because the data may add limits to its settings.
  const DataConfig& data_ = loader_.data;
  const DataSpec& rules_ = loader_.rules;
  const Log& log_ = loader_.log;
  std::optional<RawRatings> lines_;
  builder::Workspace& space_;
  const data::Team& team_ = space_.team();
  const builder::Destination* to_;
  std::optional<PreparedSource> source_;
  std::string test_;
  FileRules how_;
  StoredInteractions events_;
  Log describing_;  ///< Receives the layout of the training file, when that is first read.
  bool has_described_held_out_ = false;
  bool has_advised_ = false;
  LoadedData loaded_;
};

}  // namespace

bool is_same_directory(const fs::path& one, const fs::path& other) {
  std::error_code ignored;
  return !one.empty() && Dataset::is_prepared(one) &&
         (storage::normalize_path(one) == storage::normalize_path(other) || fs::equivalent(one, other, ignored));
}

bool needs_rebuild(const PreparedSource& source, const DataConfig& data, const DataSpec& rules,
                   const MemoryBudget& budget, const Log& log) {
  const char* const key = source.rebuild_reason(data, rules);
  if (key == nullptr) return false;
  // Half of the memory stays for training. Workers must agree, so a configured limit counts whole.
  const std::uint64_t room = budget.configured_bytes > 0 ? budget.configured_bytes : memory_left(budget);
  const bool fits = (kBytesOfStoredLine + kBytesOfAge) * source.record.counts.read <= room / 2;
  if (fits || source.rebuild_reason(data, rules, /*only_needs=*/true) != nullptr) return true;
  log.warn(
      fmt::format("{} is too large to be built again for {}, so it is used as it was prepared; prepare it with the "
                  "settings of this "
                  "run, and with --keep-times if the run uses timestamps",
                  data.train, key));
  return false;
}

HeldOut LoadedHeldOut::read(const data::OwnUsers& own) const {
  if (whole && own.owns_all_users()) return *whole;
  const auto is_own = [&own](RowIndex user) {
    return user == kNoRow ? own.owns_last_user() : own.numbers.local(user) != kNoRow;
  };
  HeldOut part = of_users(own.rows(facts().users), own.owns_last_user(), own.numbers);
  part.unknown_users = own.owns_last_user() ? facts().unknown_users : 0;
  if (read_names) part.named_unknown = read_names(is_own);
  for (std::size_t k = 0; whole && k < whole->named_unknown.size(); ++k) {
    if (is_own(whole->unknown[k].user)) part.named_unknown.push_back(whole->named_unknown[k]);
  }
  return part;
}

UserItems LoadedData::left_out_pairs(const IdMap& users, const IdMap& items, const data::OwnUsers& own) const {
  ThreadPool alone(1);
  UserItems all;
  if (own.team.index() == 0 && stored && stored->has_file(prepared::kLeftOutLines)) {
    RawRatings lines = prepared::open_lines(*stored, prepared::kLeftOutLines).read_all();
    if (unknown_left_out.size() > 0) append(lines, unknown_left_out);
    all = untrained_pairs(lines, users, items, alone);
  } else if (own.team.index() == 0) {
    all = untrained_pairs(unknown_left_out, users, items, alone);
  }
  const RowIndex rows = own.team.gather(users.size()).front();
  scatter_pairs(all, rows, own);
  for (const LoadedHeldOut& set : left_out) {
    const HeldOut part = set.whole && own.owns_all_users() ? HeldOut() : set.read(own);
    const CompressedRows seen = (set.whole && own.owns_all_users() ? *set.whole : part).known.view();
    add_pairs(all, EventWeights(merging.events).shows_some() ? pairs_not_shown(seen).view() : seen);
  }
  if (all.items.offsets.empty()) return all;
  all.items.rows = own.numbers.count(rows) + all.other_users.size();
  all.items.offsets.resize(all.items.rows + std::size_t{1}, all.items.columns.size());
  all.items.column_count = items.size();
  return all;
}

std::optional<InputLines> LoadedData::input_lines(const data::OwnUsers& own) const {
  if (input && !own.owns_all_users()) {
    const CompressedRows& all = input->by_user.rows;
    const std::vector<RowRange> users = own.rows(all.rows);
    return InputLines(local_rows(all, users), times_of_rows(all, input->times, users),
                      own.team.index() == 0 ? input->others : RawRatings());
  }
  if (!stored_input) return input;
  const PreparedDirectory::Matrix all = stored_input->part(prepared::kInputPart);
  const std::vector<RowRange> users = own.rows(all.lengths.rows);
  CompressedMatrix rows = stored_input->local_rows(all, users, true);
  const bool has_times = stored_input->has_file(all.name + ".times");
  const bool has_others = own.team.index() == 0 && stored_input->has_file(prepared::kInputLines);
  return InputLines(std::move(rows),
                    has_times ? stored_input->times(all.lengths, users, all.name) : std::vector<std::int64_t>(),
                    has_others ? prepared::open_lines(*stored_input, prepared::kInputLines).read_all() : RawRatings());
}

SharedRows own_rows(const Dataset& train, const data::OwnUsers& own) {
  if (own.owns_all_users()) return train.all_by_user();
  return SharedRows(train.local_rows(Side::kUsers, own.rows(train.lengths(Side::kUsers).rows)));
}

std::vector<std::int64_t> times_of_users(const Dataset& train, const PreparedDirectory* stored,
                                         std::span<const RowRange> users) {
  const RowLengths lengths = train.lengths(Side::kUsers);
  if (stored != nullptr && stored->header().has_times) return stored->times(lengths, users);
  return times_of_rows(lengths, train.times().times, users);
}

void for_each_repeat(const Dataset& train, const PreparedDirectory* stored, std::span<const RowRange> users,
                     const std::function<void(const MergedEntry&)>& visit) {
  const RowLengths lengths = train.lengths(Side::kUsers);
  if (stored != nullptr) return stored->for_each_merged(lengths, users, visit);
  const std::vector<MergedEntry>& all = train.times().merged;
  EntryIndex before = 0;
  for (const RowRange rows : users) {
    const EntryIndex begin = lengths.offsets[rows.begin];
    for (auto one = std::ranges::lower_bound(all, begin, {}, &MergedEntry::entry);
         one != all.end() && one->entry < lengths.offsets[rows.end]; ++one)
      visit({one->time, before + one->entry - begin, one->value});
    before += lengths.offsets[rows.end] - begin;
  }
}

bool Loader::is_text(const std::string& file) const {
  return !file.empty() && !Dataset::is_prepared(file) && builder::can_be_spilled(file, parse_format(data.format));
}

LoadedData Loader::build(std::optional<RawRatings> lines, builder::Workspace& space,
                         const builder::Destination* to) const {
  return Building(*this, std::move(lines), space, to).run();
}

LoadedData Loader::load(std::optional<RawRatings> lines) const {
  const storage::ListingCache listings;
  builder::Workspace space(*pool);
  if (lines || !Dataset::is_prepared(data.train)) return completed_data(*this, build(std::move(lines), space));
  const PreparedSource source(data.train, *pool);
  if (needs_rebuild(source, data, rules, budget, log)) return completed_data(*this, build({}, space));
  source.check(data, rules, log);
  const bool is_mapped = role == LoaderRole::kSingleProcess;
  const bool streams = is_mapped && is_streamed(data.train, budget);
  if (is_mapped)
    require_loading_memory(streams ? predict_part_bytes(data.train, true)
                                   : predict_mapped_bytes(data.train, rules.keep_times || rules.is_automatic),
                           budget, data.train);
  log.info((is_mapped ? "reading " : "opening ") + data.train +
           (streams ? "; it is too large to stay in memory, so it is streamed from disk" : ""));
  LoadedData loaded = take_stored(*this, source, streams);
  if (!data.test.empty() && !(loaded.test.is_there() && is_same_directory(data.test, data.train)))
    loaded.test = read_held_out_file(*this, data.test, loaded, loaded.test_facts, loaded.test_visits);
  const PreparedDirectory& files = *source.files;
  const std::uint64_t of_ids = combined(files.digest_of("users"), files.digest_of("items"));
  return completed_data(*this, std::move(loaded), combined(files.digest_of("by_user"), of_ids));
}

LoadedData Loader::load_prepared_for_job(const PreparedSource& source) const {
  return completed_data(*this, take_stored(*this, source, false), source.files->digest_of("by_user"));
}

bool can_fit_timestamps(EntryIndex entries, const MemoryBudget& budget) {
  constexpr std::uint64_t kBytesOfDatedEntry = 48;  // with the entry itself, and the copies that sorting needs
  return 2 * kBytesOfDatedEntry * entries <= memory_left(budget);
}

void require_joinable_validation(const DataConfig& data, const DataSpec& rules, const std::string& key) {
  if (data.validation_file.empty()) return;
  if (Dataset::is_prepared(data.validation_file)) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("cannot add data.validation to data.train because {} is a prepared directory; set "
                            "data.validation to a file or a fraction",
                            data.validation_file),
                key);
  }
  ReadOptions reading = read_options(data, rules);
  const bool is_prepared = Dataset::is_prepared(data.train);  // See validation_lines.
  if (is_prepared) reading.need_values = rules.need_values;
  const ColumnNames first = recognize(data.train, reading).columns;
  const ColumnNames second =
      recognize(data.validation_file, FileLayouts(data).options_for(reading, data.validation_file)).columns;
  const auto require = [&](bool is_needed, const std::string& there, const std::string& here, const char* noun) {
    if (!is_needed || there.empty() || !here.empty()) return;
    throw Error(ErrorCode::kBadInput,
                fmt::format("cannot add {} to {} because the validation file has no {}", data.validation_file,
                            data.train, noun),
                key);
  };
  require(rules.use_values, first.value, second.value, "values");
  require(rules.key_requiring_times != nullptr || (rules.is_automatic && rules.is_implicit) ||
              (splits_by_time(data) && !is_prepared),
          first.time, second.time, "timestamps");
}

}  // namespace concerto
