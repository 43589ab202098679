// Reads a file once, and a second time with timestamps if these are needed to resolve duplicates.
#include "load/dataset_from_file.hpp"

#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

namespace concerto {
namespace {

using Input = SpilledPreparation::Input;

/// The steps that differ between building in memory and spilling to disk.
struct FileSteps {
  /// Reads the file, replacing what was read before. Returns true if it has both a value column and a time column.
  std::function<bool(const ReadOptions&)> read;
  std::function<bool()> has_repeats;
  /// Builds the matrices, consuming what was read. With `stops_at_repeat`, it keeps nothing and returns false if a pair
  /// occurs more than once.
  std::function<bool(DatasetOptions, bool stops_at_repeat)> build;
};

bool has_values_and_times(const ReadAs& read_as) {
  return !read_as.columns.time.empty() && !(read_as.columns.value.empty() && read_as.columns.event.empty());
}

bool needs_times(const std::optional<SplitOptions>& split) {
  return split && (split->by == SplitBy::kLast || split->by == SplitBy::kTime);
}

void read_and_build(const FileSteps& steps, const FileRules& rules) {
  ReadOptions reading = rules.reading;
  const bool needs_all_times =
      reading.keep_times || rules.building.keep_times || rules.building.half_life_seconds > 0.0;
  reading.keep_times = needs_all_times || needs_times(rules.splits.test) || needs_times(rules.splits.validation);
  bool is_dated = false;
  // Reads the file with timestamps. If they are optional and one is invalid, reads it again without them and returns
  // the error.
  const auto read_with_times = [&]() -> std::optional<Error> {
    ReadOptions dated = reading;
    if (!reading.keep_times) dated.keep_times = dated.may_lack_times = true;
    try {
      is_dated = steps.read(dated);
      return std::nullopt;
    } catch (const Error& error) {
      if (reading.keep_times || error.code() != ErrorCode::kBadInput) throw;
      steps.read(reading);
      return error;
    }
  };
  if (!rules.wants_times) {
    is_dated = steps.read(reading);
  } else if (const std::optional<Error> error = read_with_times()) {
    rules.log.warn(fmt::format("{}; the timestamps are ignored", error->what()));
  }

  DatasetOptions building = rules.building;
  building.keep_times = building.keep_times || rules.wants_times;
  if (is_dated && !needs_all_times && building.by_time && building.duplicates == Duplicates::kLast &&
      building.use_values) {
    // Most rating files have no duplicate pairs, so first try to build without timestamps. With value filters or
    // `keeps_repeats`, building can miss a duplicate, so check for them beforehand.
    const bool surely_repeats = (building.filters_values() || building.keeps_repeats) && steps.has_repeats();
    if (!surely_repeats && steps.build(building, true)) return;
    if (const std::optional<Error> error = read_with_times()) warn_of_invalid_timestamps(*error, rules.log);
  }
  steps.build(building, false);
}

/// Returns `rules` for a held-out file. Its timestamps are not stored, and its interactions are weighted by age only if
/// `rules.reading.keep_times` is set.
FileRules held_out_file_rules(FileRules rules) {
  rules.building.keep_times = false;
  rules.wants_times = false;
  if (!rules.reading.keep_times) rules.building.half_life_seconds = 0.0;
  return rules;
}

}  // namespace

void warn_of_invalid_timestamps(const Error& error, const Log& log) {
  log.warn(fmt::format(
      "{}: {}; ignoring timestamps, so duplicate user-item pairs keep the last line instead of the newest one",
      error.where(), error.message()));
}

BuiltDataset build_dataset_from_file(const std::function<RawRatings(const ReadOptions&)>& read, const FileRules& rules,
                                     ThreadPool& pool, const std::function<void(const RawRatings&)>& before_building) {
  RawRatings raw;
  std::optional<BuiltDataset> built;
  const auto read_raw = [&](const ReadOptions& options) {
    raw = {};
    raw = read(options);
    return has_values_and_times(raw.read_as);
  };
  const auto build = [&](DatasetOptions options, bool stops_at_repeat) {
    if (before_building) before_building(raw);
    options.by_time = options.by_time && !stops_at_repeat;
    built = build_dataset(std::exchange(raw, {}), options, rules.splits.test, rules.splits.validation, pool);
    if (stops_at_repeat && found_duplicate_pairs(built->counts)) built.reset();
    return built.has_value();
  };
  read_and_build({read_raw, [&] { return has_repeats(raw, pool); }, build}, rules);
  return std::move(built).value();
}

HeldOut build_with_id_maps(const std::filesystem::path& path, RawRatings raw, const IdMap& users, const IdMap& items,
                           const FileRules& rules, ThreadPool& pool) {
  FileRules quiet = held_out_file_rules(rules);
  quiet.log = {};  // The first read has already logged how the file is parsed.
  if (raw.values.empty()) quiet.building.accept_all_values();
  bool is_first = true;
  HeldOut built;
  const auto read = [&](const ReadOptions& options) {
    if (!std::exchange(is_first, false)) {
      raw = {};
      built = {};
      quiet.reading = options;
      raw = read_entries(path, quiet, pool);
    }
    return raw.times.empty() && has_values_and_times(raw.read_as);
  };
  const auto build = [&](const DatasetOptions&, bool stops_at_repeat) {
    built = build_held_out(raw, users, items, quiet.building, pool);
    return !stops_at_repeat || built.merged == 0;
  };
  read_and_build({read, [&] { return has_repeats(raw, pool); }, build}, held_out_file_rules(rules));
  return built;
}

BuildCounts spill_file(SpilledPreparation& work, const std::filesystem::path& path, const FileRules& rules,
                       const std::function<void(const RawRatings&, const ReadOptions&)>& after_reading,
                       const std::function<void()>& before_building) {
  std::optional<PreparedFacts> facts;
  const auto read = [&](const ReadOptions& options) {
    const RawRatings& about = work.read(Input::kTraining, path, options);
    after_reading(about, options);
    return has_values_and_times(about.read_as);
  };
  const auto build = [&](const DatasetOptions& options, bool stops_at_repeat) {
    if (before_building) before_building();
    facts = work.write(options, rules.splits.test, stops_at_repeat);
    return facts.has_value();
  };
  read_and_build({read, [&] { return work.has_repeats(Input::kTraining); }, build}, rules);
  return facts.value().counts;
}

void spill_held_out_file(SpilledPreparation& work, Input input, const std::filesystem::path& path,
                         const FileRules& rules) {
  FileRules fitted = held_out_file_rules(rules);
  fitted.reading = rules.layouts.options_for(rules.reading, path);
  fitted.wants_times = rules.wants_times && !recognize(path, fitted.reading).columns.time.empty();
  // As in `read_entries`, invalid optional timestamps cause no warning.
  fitted.log = fitted.wants_times ? Log() : rules.log;
  Log log = rules.log;
  const auto read = [&](const ReadOptions& options) {
    const ReadAs& read_as = work.read(input, path, options).read_as;
    log_file_layout(path, read_as, std::exchange(log, {}));
    return has_values_and_times(read_as);
  };
  const auto has_repeats = [&] { return work.has_repeats(input); };
  // The build step here only checks for duplicates. The held-out set is built later, together with the training set.
  read_and_build({read, has_repeats,
                  [&](const DatasetOptions&, bool stops_at_repeat) { return !stops_at_repeat || !has_repeats(); }},
                 fitted);
}

}  // namespace concerto
