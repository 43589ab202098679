// Which calls of the data layer make a run's data, and what a prepared directory has decided already.
#include "setup/data/training_data.hpp"

#include <array>
#include <filesystem>
#include <span>
#include <system_error>

#include <fmt/format.h>

#include "concerto/base/checksum.hpp"
#include "concerto/base/error.hpp"
#include "concerto/base/pages.hpp"
#include "concerto/data/partition.hpp"

#include "base/storage/listing_cache.hpp"
#include "base/storage/storage.hpp"
#include "config/period.hpp"
#include "data/text/time_scale.hpp"
#include "setup/data/built_file.hpp"
#include "setup/data/entry_files.hpp"
#include "setup/data/overlaps.hpp"
#include "setup/data/prepared_source.hpp"
#include "setup/data/user_items.hpp"
#include "setup/data/value_checks.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

void require_loading_memory(std::uint64_t bytes, const MemoryBudget& budget, const std::string& file) {
  const std::uint64_t have = memory_left(budget);
  if (bytes <= have) return;
  const auto percent = static_cast<unsigned>(100.0 * static_cast<double>(have) / static_cast<double>(bytes));
  const std::string share = percent == 0 ? "" : fmt::format(" (at most {}% would fit)", percent);
  throw memory_error(bytes, have, budget, "loading " + file,
                     "training will need even more; to load the file, use less data" + share);
}

SplitBy parse_split_by(const std::string& name) {
  if (name == "random") return SplitBy::kRandom;
  if (name == "user") return SplitBy::kUser;
  if (name == "last" || name == "last_basket") return SplitBy::kLast;
  if (name == "time") return SplitBy::kTime;
  if (name == "new_items") return SplitBy::kNewItems;
  if (name == "new_users") return SplitBy::kNewUsers;
  throw Error(ErrorCode::kBadInput, "must be random, user, last, last_basket, time, new_items or new_users",
              fmt::format("data.split.by = \"{}\"", name));
}

void ignore_values(HeldOut& part) {
  part.known.values = {};
  for (UnknownEntry& entry : part.unknown) entry.value = 1.0F;
}

LoadedData loaded_from(BuiltDataset built, const MergeFacts& merging, const DatasetOptions& options, ThreadPool& pool) {
  LoadedData loaded{std::move(built.train), std::move(built.test), std::move(built.validation), std::move(built.counts),
                    merging};
  loaded.reference_time = built.reference_time;
  loaded.untrained = untrained_pairs(built.left_out, loaded.train.users(), loaded.train.items(), pool);
  if (CompressedMatrix& hidden = loaded.untrained.items;
      hidden.rows > 0 && options.keeps_repeats && !options.hides_rejected())
    hidden = without_pairs(hidden.view(), loaded.train.by_user());
  return loaded;
}

LoadedData map_prepared(const DataConfig& data, const ReadingRules& rules, bool streams, ThreadPool& pool,
                        const Log& log) {
  Dataset::Prepared prepared = streams ? Dataset::map_streamed(data.train, pool) : Dataset::map(data.train, pool);
  BuildCounts counts;
  if (rules.keep_times || (rules.wants_times && !streams))
    prepared.dataset.set_times({Dataset::open(data.train, pool).dataset.all_times(), {}});
  else if (rules.is_automatic && Dataset::open(data.train, pool).has_times)
    log.warn("model.auto ignores the timestamps, because the data is streamed from disk; set model.trend to use them");
  if (!rules.use_values) {
    counts.not_positive = count_not_positive(prepared.dataset.by_user());
    prepared.dataset.ignore_values();
    if (prepared.held_out) ignore_values(*prepared.held_out);
  }
  LoadedData loaded{
      std::move(prepared.dataset), std::move(prepared.held_out), std::nullopt, counts, prepared.merging, true};
  loaded.counts.read = loaded.train.entries();
  if (rules.keep_left_out) {
    log.info(
        "lines that `concerto prepare` dropped are not stored as seen; to leave them out of recommendations, pass the "
        "original file as --exclude");
  }
  if (rules.use_values && data.events.empty()) {
    log_outliers(loaded.train.by_user(), loaded.train.users(), loaded.train.items(), dataset_options(data, rules),
                 data.train, R"(prepare the data again to cap outliers, or set data.outliers = "keep")", log);
  }
  return loaded;
}

void end_if_stopped(const std::stop_token& stop) {
  if (stop.stop_requested()) throw Error(ErrorCode::kCancelled, "stopped while loading data; nothing was saved");
}

StoredInteractions stored_interactions(const DataConfig& data, const ReadingRules& rules, const Log& log) {
  EventStore store(data.event_store);
  store.warn_of_gaps({}, log);
  return read_interactions(store, 0, data.event_position > 0 ? data.event_position : EventStore::kEnd,
                           {dataset_options(data, rules), !rules.is_implicit}, log);
}

/// `also`: a second file of training entries, or none.
LoadedData read_and_build(const DataConfig& data, const std::string& also, const ReadingRules& rules, ThreadPool& pool,
                          const Log& log, const std::stop_token& stop) {
  require_times(data, rules);
  FileRules how{read_options(data, rules), dataset_options(data, rules)};
  how.layouts = FileLayouts(data);
  how.also = also;
  if (!data.event_store.empty())
    how.stored = std::make_shared<StoredInteractions>(stored_interactions(data, rules, log));
  how.wants_times = rules.wants_times && !recognize(data.train, how.reading).columns.time.empty();
  how.log = log;
  const auto after_reading = [&](const ReadAs& read_as) {
    log_reading(read_as, log);
    end_if_stopped(stop);
  };
  BuiltFile file = build_file(data.train, how, held_out_splits(data), pool, after_reading);
  leave_out_validation_file(file.data.left_out, file.format, data, rules, pool);
  const MergeFacts merging{how.building.duplicates, file.data.counts.merged_duplicates, data.events};
  LoadedData loaded = loaded_from(std::move(file.data), merging, how.building, pool);
  loaded.format = file.format;
  loaded.read_as = std::move(file.read_as);
  return loaded;
}

std::uint64_t digest_of(const CompressedRows& rows) {
  ChecksumStream stream;
  for (const auto bytes : {std::as_bytes(rows.offsets), std::as_bytes(rows.columns), std::as_bytes(rows.values)}) {
    stream_pages(bytes, [&](std::span<const std::byte> piece) { stream.update(piece); });
  }
  return stream.digest();
}

std::uint64_t combined(std::uint64_t first, std::uint64_t second) {
  const std::array<std::uint64_t, 2> both = {first, second};
  return checksum(std::as_bytes(std::span(both)));
}

DataPart training_part(const Dataset& train, std::uint64_t digest) {
  return {"data.train", digest,
          fmt::format("{} users, {} items, {} entries", train.lengths(Side::kUsers).rows,
                      train.lengths(Side::kItems).rows, train.entries())};
}

/// `entries` counts those of unknown users and items too, which `digest` has not seen.
DataPart held_out_part(const char* key, std::uint64_t digest, EntryIndex entries) {
  return {key, combined(digest, entries), fmt::format("{} entries", entries)};
}

bool is_same_directory(const fs::path& one, const fs::path& other) {
  std::error_code ignored;
  return Dataset::is_prepared(one) &&
         (storage::normal(one) == storage::normal(other) || fs::equivalent(one, other, ignored));
}

struct SharedPart {
  SharedHeldOut held_out;
  std::uint64_t digest = 0;
  std::vector<NamedEntry> named_unknown = {};
};

/// With features, users and items that training does not know are expected.
void log_held_out_match(const fs::path& file, const HeldOut& part, const Log& log) {
  if (part.named_unknown.empty()) return log_match(file, part, "the training data", FitLog(log));
  concerto::log_held_out_match(file.string(), part.known.columns.size(), part.entries(), true, log);
}

/// A file beside opened training data, whose header has the digest `train_digest`: opened too where it is prepared.
SharedPart open_part(const fs::path& file, std::uint64_t train_digest, const Dataset& train, const DataConfig& data,
                     const ReadingRules& rules, ThreadPool& pool, const Log& log) {
  if (Dataset::is_prepared(file)) {
    Dataset::Opened opened = Dataset::open(file, pool);
    require_test_part(opened, file);
    if (!rules.use_values) opened.held_out.ignore_values();
    if (opened.digest == train_digest || has_same_ids(opened.dataset, train.users(), train.items()))
      return {std::move(opened.held_out), opened.digest};
  }
  HeldOut part = load_into_rows(file, train.users(), train.items(), held_out_rules(data, rules, FileFormat::kAuto, log),
                                PreparedPart::kTest, pool);
  log_held_out_match(file, part, log);
  const std::uint64_t digest = digest_of(part.known.view());
  std::vector<NamedEntry> named = std::move(part.named_unknown);
  return {SharedHeldOut(std::move(part)), digest, std::move(named)};
}

void log_loaded(const Dataset& train, const SharedHeldOut& test, const SharedHeldOut& validation,
                const BuildCounts& counts, const Log& log) {
  const auto entries_of = [](const SharedHeldOut& part, const char* name) {
    return part.is_there() ? fmt::format(", {} {} interactions", part.facts().entries(), name) : std::string();
  };
  log.info(fmt::format("{} users, {} items, {} training interactions{}{}",
                       train.lengths(Side::kUsers).rows_with_entries(), train.lengths(Side::kItems).rows_with_entries(),
                       train.entries(), entries_of(test, "test"), entries_of(validation, "validation")));
  log_counts(counts, log);
}

void check_loaded(const LoadedData& loaded, const std::string& name, const ReadingRules& rules, const Log& log) {
  if (rules.wants_times) log_latest_time(loaded.train.times().times, log);
  log_loaded(loaded.train, loaded.test ? &*loaded.test : nullptr, loaded.validation ? &*loaded.validation : nullptr,
             loaded.counts, log);
  log_not_positive(loaded.counts.not_positive, name, log);
  log_equal_values(loaded.train.by_user().values, rules, log);
  log_large_values(loaded.train.by_user().values, rules, log);
  log_unrated_marks(loaded.train.by_user().values, rules, log);
  log_odd_users(loaded.train, log);
  if (rules.is_implicit) {
    if (loaded.test) log_dislikes(count_not_positive(loaded.test->known.view()), "test", log);
    if (loaded.validation) log_dislikes(count_not_positive(loaded.validation->known.view()), "validation", log);
  }
}

void read_held_out_files(LoadedData& loaded, const DataConfig& data, const ReadingRules& rules,
                         const MemoryBudget& budget, ThreadPool& pool, const Log& log) {
  const auto read_part = [&](const std::string& file) {
    return read_held_out_file(file, loaded.train, loaded.format, data, rules, budget, pool, log);
  };
  const bool has_it = loaded.test && is_same_directory(data.test, data.train);  // it came with the training data
  if (!data.test.empty() && !has_it) loaded.test = read_part(data.test);
  if (!data.validation_file.empty()) loaded.validation = read_part(data.validation_file);
  if (!data.validation_file.empty() && rules.hides_held_out())
    add_pairs(loaded.untrained, loaded.validation->known.view());
}

LoadedData load(const DataConfig& data, const std::string& also, ReadingRules rules, const MemoryBudget& budget,
                ThreadPool& pool, const Log& log, const std::stop_token& stop) {
  const storage::ListingCache listings;
  constexpr std::uint64_t kBytesOfAge = 12;  // of an entry's time and weight
  const bool has_ages =
      !Dataset::is_prepared(data.train) &&
      (rules.key_of_times != nullptr ||
       (rules.is_automatic && !recognize(data.train, read_options(data, rules)).columns.time.empty()));
  const std::uint64_t ages = has_ages ? kBytesOfAge * estimate_entries(data.train) : 0;
  if (rules.wants_times && !rules.is_automatic)
    rules.wants_times =
        do_times_fit(Dataset::is_prepared(data.train) ? Dataset::open(data.train, pool).dataset.entries()
                                                      : estimate_entries(data.train),
                     budget);
  const bool is_prepared = Dataset::is_prepared(data.train);
  const bool has_own_test = is_prepared && open_prepared(data, rules, pool, log).held_out.is_there();
  const bool is_mapped = is_prepared && also.empty() && !is_built_again(data, rules);
  std::uint64_t added = also.empty() ? 0 : predict_loading_bytes(also, rules.use_values, 0);
  if (is_prepared && !is_mapped) added += predict_loading_bytes(data.train, rules.use_values, 0) / 2;
  const bool streams = is_mapped && is_streamed(data.train, budget);
  require_loading_memory(
      streams ? predict_part_bytes(data.train, rules.use_values)
              : predict_loading_bytes(data.train, rules.use_values, data.users + data.items) + added + ages,
      budget, data.train);

  log.info("reading " + data.train +
           (streams ? "; it is too large to stay in memory, so it is streamed from disk" : ""));
  LoadedData loaded =
      is_mapped ? map_prepared(data, rules, streams, pool, log) : read_and_build(data, also, rules, pool, log, stop);
  loaded.was_prepared = is_prepared;
  if (has_own_test && !is_mapped) {
    loaded.test = load_into_rows(data.train, loaded.train.users(), loaded.train.items(),
                                 held_out_rules(data, rules, loaded.format, Log()), PreparedPart::kTest, pool);
  }
  if (has_own_test && rules.hides_held_out()) add_pairs(loaded.untrained, loaded.test.value().known.view());
  end_if_stopped(stop);
  read_held_out_files(loaded, data, rules, budget, pool, log);
  end_if_stopped(stop);
  release_freed_memory();
  check_loaded(loaded, data.train, rules, log);
  if (streams) loaded.train.drop_pages();
  return loaded;
}

}  // namespace

void require_times(const DataConfig& data, const ReadingRules& rules) {
  if (rules.key_of_times == nullptr || !recognize(data.train, read_options(data, rules)).columns.time.empty()) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("timestamps are required, but no timestamp column was found in {}; set data.columns.time",
                          data.train),
              rules.key_of_times);
}

DataConfig without_validation(DataConfig data) {
  data.validation_share = 0.0;
  data.validation_period.clear();
  data.validation_file.clear();
  return data;
}

void log_latest_time(std::span<const std::int64_t> times, const Log& log) try {
  if (times.empty() || std::ranges::max(times) <= 0) return;
  const data::TimeScale scale(times);
  log.info("the latest training interaction is from " + scale.text(scale.seconds(std::ranges::max(times))));
} catch (const Error& error) {
  log.info(error.message());  // A split needs only the order of the times.
}

HeldOut read_held_out_file(const std::string& file, const Dataset& train, FileFormat format, const DataConfig& data,
                           const ReadingRules& rules, const MemoryBudget& budget, ThreadPool& pool, const Log& log) {
  require_loading_memory(predict_part_bytes(file, rules.use_values), budget, file);
  HeldOut part = load_into_rows(file, train.users(), train.items(), held_out_rules(data, rules, format, log),
                                PreparedPart::kTest, pool);
  if (!Dataset::is_prepared(file)) log_held_out_match(file, part, log);
  if (!rules.keeps_repeats)
    warn_of_known_answers(file, count_common(part.known.view(), train.all_by_user().rows), part.known.columns.size(),
                          log);
  log_not_positive(part.not_positive, file, log);
  if (!rules.is_implicit) {
    log_outliers(part.known.view(), train.users(), train.items(), dataset_options(data, rules), file,
                 "correct the file, because such a value dominates the error metrics", log);
  }
  return part;
}

void leave_out_validation_file(RawRatings& left_out, FileFormat format, const DataConfig& data,
                               const ReadingRules& rules, ThreadPool& pool) {
  if (!rules.hides_held_out() || data.validation_file.empty() || Dataset::is_prepared(data.validation_file)) return;
  FileRules beside = held_out_rules(data, rules, format, Log());
  beside.reading.declared_users = beside.reading.declared_items = 0;
  RawRatings validation = read_entries(data.validation_file, beside, pool);
  add_interactions(validation, read_erasures(data.event_store));
  if (left_out.size() > 0) append(validation, std::move(left_out));
  left_out = std::move(validation);
}

void log_held_out_match(const std::string& file, EntryIndex known, EntryIndex entries, bool expects_unknown,
                        const Log& log) {
  if (!expects_unknown || known == entries) return log_match(file, known, entries, "the training data", FitLog(log));
  log.info(fmt::format("{}: {} of {} interactions have a user or an item that is not in the training data", file,
                       entries - known, entries));
}

Splits held_out_splits(const DataConfig& data) {
  const SplitConfig manner = data.split.value_or(SplitConfig{});
  const auto split_of = [&manner](double share, const std::string& period, const char* key) {
    if (period.empty())
      return SplitOptions{.share = share,
                          .by = parse_split_by(manner.by),
                          .seed = manner.seed,
                          .keeps_baskets = manner.by == "last_basket"};
    if (const std::optional<SplitOptions> split = config::parse_period(period)) return *split;
    throw Error(ErrorCode::kBadInput,
                fmt::format(R"("{}" is neither a duration such as 14d nor a date such as 2024-03-01)", period), key);
  };
  Splits splits;
  if (data.splits_test()) splits.test = split_of(manner.test, manner.period, "data.split");
  if (data.splits_validation())
    splits.validation = split_of(data.validation_share, data.validation_period, "data.validation");
  return splits;
}

bool do_times_fit(EntryIndex entries, const MemoryBudget& budget) {
  constexpr std::uint64_t kBytesOfDatedEntry = 48;  // with the entry itself, and the copies that sorting needs
  return 2 * kBytesOfDatedEntry * entries <= memory_left(budget);
}

FileRules held_out_rules(const DataConfig& data, const ReadingRules& rules, FileFormat format, const Log& log) {
  FileRules beside{read_options(data, rules), dataset_options(data, rules), std::nullopt, FileLayouts(data), log};
  beside.reading.expects_adjacency = format == FileFormat::kAdjacency;
  beside.building.keep_times = false;
  return beside;
}

void log_counts(const BuildCounts& counts, const Log& log) {
  if (counts.merged_duplicates > 0) {
    log.info(fmt::format("merged {} duplicate interactions", counts.merged_duplicates));
  }
  if (counts.held_out_known > 0) {
    log.info(fmt::format(
        "dropped {} held-out interactions that are also in the training set; model.repeats = true keeps them",
        counts.held_out_known));
  }
  if (counts.of_rare_items > 0) {
    log.info(fmt::format("dropped {} interactions with items that occur fewer than data.min_count times",
                         counts.of_rare_items));
  }
  if (counts.only_seen > 0) log.info(fmt::format("{} events have the weight 0 and are not learned", counts.only_seen));
  if (counts.below_min_value > counts.only_seen) {
    log.info(fmt::format("dropped {} interactions with a value below data.min_value",
                         counts.below_min_value - counts.only_seen));
  }
  if (counts.above_max_value > 0) {
    log.info(fmt::format("dropped {} interactions with a value above data.max_value", counts.above_max_value));
  }
  for (const std::string& line : counts.outliers) log.warn(line);
}

void log_reading(const ReadAs& read_as, const Log& log) {
  const std::string text = describe(read_as);
  if (!text.empty()) log.info("read as: " + text);
  if (!read_as.event_hint.empty()) log.warn(read_as.event_hint);
}

LoadedData load_data(const DataConfig& data, const ReadingRules& rules, const MemoryBudget& budget, ThreadPool& pool,
                     const Log& log, const std::stop_token& stop) {
  if (!rules.trains_on_validation) return load(data, "", rules, budget, pool, log, stop);
  require_joinable_validation(data, rules, "data.validation");
  return load(without_validation(data), data.validation_file, rules, budget, pool, log, stop);
}

LoadedData load_ratings(RawRatings ratings, const std::string& name, const DataConfig& given, const ReadingRules& rules,
                        ThreadPool& pool, const Log& log) {
  if (!given.event_store.empty()) add_interactions(ratings, stored_interactions(given, rules, log));
  if (rules.trains_on_validation && !given.validation_file.empty()) {
    FileRules beside = held_out_rules(given, rules, ratings.format, log);
    const bool has_times = !recognize(given.validation_file, beside.layouts.fit(beside.reading, given.validation_file))
                                .columns.time.empty();
    beside.reading.keep_times = !ratings.times.empty() && (has_times || rules.key_of_times != nullptr);
    beside.reading.need_values = rules.use_values && !ratings.values.empty();
    RawRatings validation = read_entries(given.validation_file, beside, pool);
    add_interactions(validation, read_erasures(given.event_store));
    append(ratings, std::move(validation));
  }
  const DataConfig data = rules.trains_on_validation ? without_validation(given) : given;
  DatasetOptions options = dataset_options(data, rules);
  options.keep_times = rules.keep_times || rules.wants_times;
  const Splits splits = held_out_splits(data);
  const FileFormat format = ratings.format;
  ReadAs read_as = ratings.read_as;
  log_reading(read_as, log);
  BuiltDataset built = build_dataset(std::move(ratings), options, splits.test, splits.validation, pool);
  const MergeFacts merging{options.duplicates, built.counts.merged_duplicates, data.events};
  LoadedData loaded = loaded_from(std::move(built), merging, options, pool);
  loaded.format = format;
  loaded.read_as = std::move(read_as);
  read_held_out_files(loaded, data, rules, {}, pool, log);
  check_loaded(loaded, name, rules, log);
  return loaded;
}

void require_joinable_validation(const DataConfig& data, const ReadingRules& rules, const std::string& key) {
  if (data.validation_file.empty()) return;
  if (Dataset::is_prepared(data.validation_file)) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("cannot add data.validation to data.train because {} is a prepared directory, whose test "
                            "set does not store all ids; set data.validation to a file or a fraction",
                            data.validation_file),
                key);
  }
  const ReadOptions reading = read_options(data, rules);
  const ColumnNames first = recognize(data.train, reading).columns;
  const ColumnNames second =
      recognize(data.validation_file, FileLayouts(data).fit(reading, data.validation_file)).columns;
  const auto require = [&](bool is_needed, const std::string& there, const std::string& here, const char* noun) {
    if (!is_needed || there.empty() || !here.empty()) return;
    throw Error(ErrorCode::kBadInput,
                fmt::format("cannot add {} to {} because the validation file has no {}", data.validation_file,
                            data.train, noun),
                key);
  };
  require(rules.use_values, first.value, second.value, "values");
  require(rules.key_of_times != nullptr || (rules.is_automatic && rules.is_implicit) || splits_by_time(data),
          first.time, second.time, "timestamps");
}

std::vector<DataPart> data_parts(const Dataset& train, const SharedHeldOut& test, const SharedHeldOut& validation,
                                 const DataConfig& data) {
  const RowIndex users = train.lengths(Side::kUsers).rows;
  const auto digest_in_batches = [&](const auto& read) {
    std::uint64_t digest = 0;
    for (const RowRange batch : cut_batches(users, 8 * (1 + train.entries() / users)))
      digest = combined(digest, digest_of(read(std::vector{batch}).view()));
    return digest;
  };
  std::vector<DataPart> parts = {
      training_part(train, digest_in_batches([&](const auto& rows) { return train.local_rows(Side::kUsers, rows); }))};
  const auto add = [&](const char* key, const std::string& file, const SharedHeldOut& part) {
    const std::uint64_t digest =
        digest_in_batches([&](const auto& rows) { return part.of_users(rows, false, LocalRows(rows)).known; });
    if (file.empty()) {
      parts.front().digest = combined(parts.front().digest, digest);
    } else {
      parts.push_back(held_out_part(key, digest, part.facts().entries()));
    }
  };
  if (test.is_there()) add("data.test", data.test, test);
  if (validation.is_there()) add("data.validation", data.validation_file, validation);
  return parts;
}

SharedData share_data(LoadedData& whole) {
  SharedData shared{std::move(whole.train),
                    whole.test ? &*whole.test : nullptr,
                    whole.validation ? &*whole.validation : nullptr,
                    whole.counts,
                    {},
                    whole.format,
                    std::move(whole.read_as),
                    std::move(whole.untrained),
                    whole.reference_time};
  if (whole.test) shared.named_test = std::move(whole.test->named_unknown);
  if (whole.validation) shared.named_validation = std::move(whole.validation->named_unknown);
  return shared;
}

SharedData load_shared_data(const DataConfig& data, const ReadingRules& rules, const MemoryBudget& budget,
                            ThreadPool& pool, const Log& log, const std::stop_token& stop) {
  const storage::ListingCache listings;
  if (!Dataset::is_prepared(data.train) || is_built_again(data, rules)) {
    LoadedData whole = load_data(data, rules, budget, pool, log, stop);
    std::vector<DataPart> parts = data_parts(whole.train, whole.test ? &*whole.test : nullptr,
                                             whole.validation ? &*whole.validation : nullptr, data);
    SharedData shared = share_data(whole);
    shared.parts = std::move(parts);
    if (whole.test) shared.test = SharedHeldOut(std::move(*whole.test));
    if (whole.validation) shared.validation = SharedHeldOut(std::move(*whole.validation));
    return shared;
  }
  log.info("opening " + data.train);
  Dataset::Opened opened = open_prepared(data, rules, pool, log);
  SharedData shared{std::move(opened.dataset), std::move(opened.held_out), {}, {}, {}};
  if (!rules.use_values) {
    shared.train.ignore_values();
    shared.test.ignore_values();
  }
  shared.counts.read = shared.train.entries();
  shared.parts = {training_part(shared.train, opened.digest)};
  const auto note_untrained = [&](const SharedHeldOut& part) {
    if (rules.hides_held_out() && part.is_there()) shared.unread_untrained.push_back(part);
  };
  note_untrained(shared.test);
  const auto share_part = [&](const char* key, const std::string& file) {
    const SharedPart part = open_part(file, opened.digest, shared.train, data, rules, pool, log);
    shared.parts.push_back(held_out_part(key, part.digest, part.held_out.facts().entries()));
    if (file == data.test) shared.named_test = part.named_unknown;
    if (file == data.validation_file) shared.named_validation = part.named_unknown;
    return part.held_out;
  };
  if (!data.test.empty()) shared.test = share_part("data.test", data.test);
  if (!data.validation_file.empty()) shared.validation = share_part("data.validation", data.validation_file);
  note_untrained(shared.validation);
  end_if_stopped(stop);
  log_loaded(shared.train, shared.test, shared.validation, shared.counts, log);
  return shared;
}

}  // namespace concerto
