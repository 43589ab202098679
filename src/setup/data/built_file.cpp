// Reading once, and once more with times where they decide something.
#include "setup/data/built_file.hpp"

#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

namespace concerto {
namespace {

/// Would times, which were not read, decide which of several equal pairs is kept?
bool may_need_times(const ReadAs& read_as, const DatasetOptions& building) {
  return building.by_time && building.duplicates == Duplicates::kLast && building.use_values &&
         !read_as.columns.time.empty();
}
bool may_need_times(const RawRatings& raw, const DatasetOptions& building) {
  return !raw.values.empty() && may_need_times(raw.read_as, building);
}

/// Entries below a minimum are gone once data is built: that a newer one of a pair was there is to be seen before.
bool may_hide_repeats(const RawRatings& raw, const DatasetOptions& building, ThreadPool& pool) {
  return building.filters_values() && has_repeats(raw, pool);
}

bool needs_times(const std::optional<SplitOptions>& split) {
  return split && (split->by == SplitBy::kLast || split->by == SplitBy::kTime);
}

/// What `read` gives with times; without them where one cannot be read, which only matters because pairs repeat.
template <class Read>
auto with_times(const Read& read, const Log& log) {
  try {
    return read(true);
  } catch (const Error& error) {
    if (error.code() != ErrorCode::kBadInput) throw;
    warn_of_unread_times(error, log);
  }
  return read(false);
}

/// Reads the times too, unless one of them is invalid.
RawRatings read_with_any_times(const auto& read, const ReadOptions& reading, const Log& log) {
  ReadOptions dated = reading;
  dated.keep_times = dated.may_lack_times = true;
  try {
    return read(dated);
  } catch (const Error& error) {
    if (error.code() != ErrorCode::kBadInput) throw;
    RawRatings raw = read(reading);
    log.warn(fmt::format("{}; the timestamps are ignored", error.what()));
    return raw;
  }
}

using Input = SpilledPreparation::Input;

void spill_with_times(SpilledPreparation& work, Input input, const std::filesystem::path& path, ReadOptions reading,
                      const Log& log) {
  reading.may_lack_times = true;
  const auto read = [&](bool keeps_times) {
    reading.keep_times = keeps_times;
    work.read(input, path, reading);
  };
  with_times(read, log);
}

}  // namespace

void warn_of_unread_times(const Error& error, const Log& log) {
  log.warn(fmt::format(
      "{}: {}; ignoring timestamps, so duplicate user-item pairs keep the last line instead of the newest one",
      error.where(), error.message()));
}

BuiltFile build_file(const std::filesystem::path& path, const FileRules& rules, const Splits& splits, ThreadPool& pool,
                     const std::function<void(const ReadAs&)>& after_reading) {
  const auto read_all = [&](const ReadOptions& options) {
    RawRatings raw = read_ratings(path, options, pool);
    if (rules.stored) add_interactions(raw, *rules.stored);
    if (rules.also.empty()) return raw;
    RawRatings more = read_ratings(rules.also, rules.layouts.fit(options, rules.also), pool);
    if (rules.stored) add_interactions(more, {{}, rules.stored->state});
    append(raw, std::move(more));
    return raw;
  };
  ReadOptions reading = rules.reading;
  const bool needs_all_times = rules.building.keep_times || rules.building.half_life_seconds > 0.0;
  reading.keep_times = needs_all_times || needs_times(splits.test) || needs_times(splits.validation);
  RawRatings raw =
      rules.wants_times && !reading.keep_times ? read_with_any_times(read_all, reading, rules.log) : read_all(reading);
  after_reading(raw.read_as);
  const FileFormat format = raw.format;
  ReadAs read_as = raw.read_as;
  const auto read_times = [&] {
    raw = {};
    reading.may_lack_times = true;
    const auto read = [&](bool keeps_times) {
      reading.keep_times = keeps_times;
      return read_all(reading);
    };
    raw = with_times(read, rules.log);
  };
  const auto build = [&](bool by_time) {
    DatasetOptions building = rules.building;
    building.by_time = by_time;
    building.keep_times = building.keep_times || rules.wants_times;
    return build_dataset(std::move(raw), building, splits.test, splits.validation, pool);
  };
  bool may_read_again = !needs_all_times && may_need_times(raw, rules.building);
  if (may_read_again && may_hide_repeats(raw, rules.building, pool)) {
    if (raw.times.empty()) read_times();
    may_read_again = false;
  }
  std::optional<BuiltDataset> data = build(rules.building.by_time && !may_read_again);
  if (may_read_again && met_repeats(data->counts)) {
    data.reset();
    read_times();
    data = build(true);
  }
  return {std::move(*data), format, std::move(read_as)};
}

HeldOut build_in_rows(const std::filesystem::path& path, RawRatings raw, const IdMap& users, const IdMap& items,
                      const FileRules& rules, ThreadPool& pool) {
  DatasetOptions building = rules.building;
  if (raw.values.empty()) building.accept_all_values();
  const bool may_read_again = raw.times.empty() && may_need_times(raw, building);
  if (!may_read_again || !may_hide_repeats(raw, building, pool)) {
    HeldOut built = build_held_out(raw, users, items, building, pool);
    if (!may_read_again || built.merged == 0) return built;
  }
  raw = {};
  FileRules again = rules;
  again.reading.may_lack_times = true;
  again.log = {};  // it has said how the file is read
  const auto read = [&](bool keeps_times) {
    again.reading.keep_times = keeps_times;
    return read_entries(path, again, pool);
  };
  return build_held_out(with_times(read, rules.log), users, items, building, pool);
}

PreparedFacts spill_file(SpilledPreparation& work, const std::filesystem::path& path, const FileRules& rules,
                         const Splits& splits, const std::function<void(const RawRatings&)>& after_reading,
                         const std::function<void()>& add_test) {
  ReadOptions reading = rules.reading;
  const bool needs_all_times = rules.building.keep_times || rules.building.half_life_seconds > 0.0;
  reading.keep_times = needs_all_times || needs_times(splits.test) || needs_times(splits.validation);
  const auto read = [&](const ReadOptions& options) { return work.read(Input::kTraining, path, options); };
  const RawRatings about =
      rules.wants_times && !reading.keep_times ? read_with_any_times(read, reading, rules.log) : read(reading);
  after_reading(about);  // It may change the rules.
  DatasetOptions building = rules.building;
  building.keep_times = building.keep_times || rules.wants_times;
  const bool may_read_again = !needs_all_times && !rules.wants_times && may_need_times(about.read_as, building);
  if (!may_read_again || !rules.building.filters_values() || !work.has_repeats(Input::kTraining)) {
    add_test();
    if (auto facts = work.write(building, splits.test, may_read_again)) return std::move(*facts);
  }
  spill_with_times(work, Input::kTraining, path, reading, rules.log);
  add_test();
  return work.write(building, splits.test, false).value();
}

void spill_test_file(SpilledPreparation& work, const std::filesystem::path& path, const FileRules& rules) {
  ReadOptions reading = rules.reading;
  reading.declared_users = 0;  // ids beyond the training's are unknown, not errors
  reading.declared_items = 0;
  reading = rules.layouts.fit(reading, path);
  const ReadAs read_as = work.read(Input::kTest, path, reading).read_as;
  log_read_as(path, read_as, rules.log);
  if (may_need_times(read_as, rules.building) && work.has_repeats(Input::kTest))
    spill_with_times(work, Input::kTest, path, reading, rules.log);
}

}  // namespace concerto
