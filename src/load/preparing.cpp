// Writes a prepared directory, either in memory or by spilling to disk.
#include "load/preparing.hpp"

#include <algorithm>
#include <limits>
#include <set>
#include <unordered_set>
#include <utility>

#include <fmt/format.h>

#include "base/system/pages.hpp"
#include "data/build/split.hpp"
#include "data/pair_sample.hpp"
#include "data/prepared/stored_lines.hpp"
#include "data/spill/appending.hpp"
#include "data/spill/id_shortage.hpp"
#include "data/spill/job_preparation.hpp"
#include "data/spill/label_union.hpp"
#include "data/spill/selection.hpp"
#include "data/spill/spilled_ratings.hpp"
#include "data/spill/stored_source.hpp"
#include "events/interactions.hpp"
#include "load/prepared_source.hpp"
#include "table/bytes/file_shares.hpp"
#include "table/bytes/file_source.hpp"
#include "table/bytes/part_files.hpp"
#include "table/text/ids.hpp"
#include "table/text/times.hpp"

namespace concerto {
namespace {

// Adds the events of an event store to a file that was spilled to disk. These functions are collectives, but only the
// first worker of the team needs to have read the store. The file's string ids are divided among the workers, so the
// first worker asks their owners how the file spells the ids of the events.

/// Returns an id column without values, whose labels are `ids` in the form in which `file` writes them.
IdColumn known_spellings(const spill::SpilledRatings& file, Side side, const std::vector<std::string>& ids,
                         const spill::Workspace& space) {
  IdColumn known = file.column(side);
  if (!known.is_label) return known;
  std::set<std::string> distinct;
  for (const std::string& id : ids) {
    (void)data::find_spelling(id, [&distinct](std::string_view spelling) -> std::optional<RowIndex> {
      distinct.emplace(spelling);
      return std::nullopt;
    });
  }
  const std::vector spellings(distinct.begin(), distinct.end());
  spill::LabelFinder finder(file.labels(side));
  const auto is_there = [&finder](const std::string& id) { return finder.find(id) ? 1 : 0; };
  const std::vector<int> are_there = spill::ask_owners(spellings, file.borders, space.partition_team(side), is_there);
  for (std::size_t k = 0; k < spellings.size(); ++k) {
    if (are_there[k] != 0) known.labels.push_back(spellings[k]);
  }
  return known;
}

spill::SpilledRatings spill_first_worker_lines(RawRatings lines, const spill::Workspace& space) {
  const data::Team& team = space.team();
  const auto spill_ids = [&](const IdColumn& column, IdColumn& about) {
    about.is_label = team.any(column.is_label);
    about.first_index = team.first_present(column.first_index);
    spill::LabelFile labels(space.spill_location());
    for (const std::string& label : column.labels) labels.append(label);
    labels.flush();
    return labels;
  };
  RawRatings about;
  spill::LabelFile users = spill_ids(lines.users, about.users);
  spill::LabelFile items = spill_ids(lines.items, about.items);
  if (about.items.is_label && team.size() > 1) items = spill::unite_labels(items, space);
  spill::EntryFile entries(space.spill_location());
  entries.append(
      {std::move(lines.users.values), std::move(lines.items.values), std::move(lines.values), std::move(lines.times)});
  return {std::move(about), std::move(entries), std::move(users), std::move(items)};
}

/// Removes the lines of erased users. If the ids are strings, returns the sorted ids of these users as the file spells
/// them.
std::vector<std::string> drop_erased_lines(spill::SpilledRatings& file, const EventState& state,
                                           const spill::Workspace& space) {
  data::Message message;
  for (const auto& [user, erasure] : state.erasures) append_fields(message, user);
  message = space.team().gather(message).front();
  std::vector<std::string> ids;
  for (RecordDecoder reader(message); !reader.is_at_end();) reader.read_trusted(ids.emplace_back());

  const IdColumn known = known_spellings(file, Side::kUsers, ids, space);
  spill::LabelFinder finder(file.user_labels);
  std::vector<std::string> labels;
  std::unordered_set<std::uint32_t> erased;
  for (const std::string& id : ids) {
    std::optional<std::uint32_t> value = value_in_column(known, id);
    if (value && known.is_label) value = finder.find(labels.emplace_back(known.labels[*value]));
    if (value) erased.insert(*value);
  }
  std::ranges::sort(labels);
  if (erased.empty()) return labels;
  const spill::EntryFile all = std::exchange(file.entries, spill::EntryFile(space.spill_location()));
  space.for_each_batch(all.size, [&](EntryIndex begin, EntryIndex end) {
    RawRatings lines = spill::as_ratings(all.read(begin, end));
    std::vector<Part> parts(lines.size());
    std::ranges::transform(lines.users.values, parts.begin(), [&erased](std::uint32_t user) {
      return erased.contains(user) ? Part::kDropped : Part::kTrain;
    });
    keep_training_part(lines, parts);
    file.entries.append({lines.users.values, lines.items.values, lines.values, lines.times});
  });
  return labels;
}

/// Drops the erased users from `file` and appends the events, as `add_interactions` does in memory.
void add_spilled_events(spill::SpilledRatings& file, StoredInteractions stored, spill::Workspace& space) {
  const data::Team& team = space.team();
  const std::vector<std::string> erased = drop_erased_lines(file, stored.state, space);
  RawRatings& added = stored.interactions;
  if (!team.any(added.size() > 0)) return;

  IdColumn users = known_spellings(file, Side::kUsers, added.users.labels, space);
  std::erase_if(users.labels, [&erased](const std::string& id) { return std::ranges::binary_search(erased, id); });
  const IdColumn items = known_spellings(file, Side::kItems, added.items.labels, space);
  RawRatings& about = file.metadata;
  about.shape_users = team.max(team.index() == 0 ? match_id_representation(users, about.shape_users, added.users) : 0);
  about.shape_items = team.max(team.index() == 0 ? match_id_representation(items, about.shape_items, added.items) : 0);

  spill::EntryFile& entries = file.entries;
  const std::vector<std::int64_t> sample = spill::times_of(entries, space).sample();
  const TimeConversion convert = sample.empty() ? nullptr : align_times(sample, added.times);
  const bool has_values = team.any(entries.values.exists());
  const bool gains_values = !has_values && team.any(std::ranges::count(added.values, 1.0F) < std::ssize(added.values));
  float lowest = std::numeric_limits<float>::max();
  float highest = -lowest;
  space.for_each_batch(entries.size, [&](EntryIndex begin, EntryIndex end) {
    const std::vector<float> values = has_values ? entries.values.read(begin, end) : std::vector{1.0F};
    for (const float value : values)
      std::tie(lowest, highest) = std::pair(std::min(lowest, value), std::max(highest, value));
    if (gains_values) entries.values.write(begin, std::vector(end - begin, 1.0F));
    if (!convert) return;
    std::vector<std::int64_t> times = entries.times.read(begin, end);
    convert(times);
    entries.times.write(begin, times);
  });
  lowest = team.min(lowest);
  highest = team.max(highest);
  if (stored.cap && lowest <= highest) stored.cap(added.values, lowest, highest);
  spill::append_spilled(file, spill_first_worker_lines(std::move(added), space), space);
}

bool is_text_file(const std::string& file, const Preparation& task) {
  return !file.empty() && !Dataset::is_prepared(file) && can_be_spilled(file, parse_format(task.data.format));
}

/// Returns false if a validation file that is appended to the training data prevents spilling. A test split must not
/// take lines from that file, but spilled lines do not record which file they came from.
bool can_spill_validation(const Preparation& task) {
  return !task.joins_validation_file() || (is_text_file(task.data.train, task) &&
                                           is_text_file(task.data.validation_file, task) && !task.data.splits_test());
}

bool can_spill(const Preparation& task) {
  return is_text_file(task.data.train, task) && can_spill_validation(task);
}

/// Returns true if the validation file is stored in the directory as a held-out set. With an event store it is not, so
/// that each worker reads the file itself and omits the users who have been erased by then.
bool stores_validation_file(const Preparation& task) {
  return task.role != LoaderRole::kSingleProcess && !task.rules.trains_on_validation && task.data.event_store.empty() &&
         is_text_file(task.data.validation_file, task);
}

/// Appends the events of the event store and the validation file to the spilled data, as `Loader::build` does in
/// memory.
void append_events_and_validation(const Preparation& task, const StoredInteractions& events,
                                  spill::SpilledRatings& file, spill::Workspace& space) {
  if (!task.data.event_store.empty()) add_spilled_events(file, events, space);
  if (!task.joins_validation_file()) return;
  const bool has_times = space.team().any(file.entries.times.exists());
  const bool has_values = space.team().any(file.entries.values.exists());
  const FileRules rules = task.validation_rules(has_times, has_values, file.metadata.format, file.metadata.read_as);
  const std::string& path = task.data.validation_file;
  spill::SpilledRatings more = spill::read_spilled(path, rules.layouts.options_for(rules.reading, path), &file, space);
  drop_erased_lines(more, events.state, space);
  spill::append_spilled(file, std::move(more), space);
}

/// Returns the path of the test set, or an empty string if the test set is split from the training data or there is
/// none.
std::string test_file_of(const Preparation& task, const PreparedSource* source) {
  const DataConfig& data = task.data;
  if (source == nullptr) return data.test;
  if (source->record.settings.splits_test() && is_same_directory(data.test, data.train)) return "";
  return data.test.empty() && source->has_separate_test() ? data.train : data.test;
}

/// Estimates the memory for string ids if every line had a new id, judging by the first line. Returns 0 if the ids are
/// short numbers.
std::uint64_t max_string_id_bytes(const Preparation& task) {
  constexpr std::size_t kLongestNumber = 9;
  if (!is_text_file(task.data.train, task)) return 0;
  const ColumnNames first = recognize(task.data.train, read_options(task.data, task.rules)).first;
  std::uint64_t of_line = 0;
  for (const std::string& id : {first.user, first.item}) {
    if (id.size() > kLongestNumber || id.find_first_not_of("0123456789") != std::string::npos)
      of_line = std::max<std::uint64_t>(of_line, 64 + 3 * id.size());
  }
  return of_line * estimate_entries(task.data.train);
}

/// Returns true if preparing in memory is sure to fit in `left` bytes. The ids and the compression ratio are not known
/// yet, so the estimate has a wide margin, which is wider still under a configured memory limit.
bool surely_fits_in_memory(const Preparation& task, std::uint64_t left) {
  constexpr std::uint64_t kTimesForAnyIds = 64;
  const std::uint64_t times = task.budget.configured_bytes > 0 ? 16 : 3;
  std::uint64_t least = predict_loading_bytes(task.data.train, true, task.data.users + task.data.items);
  if (!task.data.test.empty()) least += predict_part_bytes(task.data.test, true);
  if (least > left / times) return false;
  return least <= left / kTimesForAnyIds || 3 * least + max_string_id_bytes(task) <= left;
}

/// Writes the `DataRecord` and the sample of training pairs. Also discards the stored input lines if the matrices
/// turned out to hold all of them.
void complete_directory(const DataRecord& record, prepared::Writer& writer) {
  if (record.is_lossless()) writer.discard(prepared::kSourceLines);
  const std::string bytes = encode_record(record);
  writer.file(prepared::kRecordName).append(0, std::as_bytes(std::span(bytes)));
  writer.file(prepared::kPairsName).append(0, std::as_bytes(std::span(record.pairs.lowest)));
}

DataRecord prepare_in_memory(Preparation task) {
  task.role = LoaderRole::kSingleProcess;
  std::unique_ptr<prepared::Writer> writer;
  bool has_undated_lines = false;
  bool has_missing_values = false;
  LoadedData loaded = task.build({}, [&](const RawRatings& lines) {
    writer.reset();
    writer = std::make_unique<prepared::Writer>(task.directory, task.key);
    if (!task.rules.is_for_any_run) return;
    prepared::write_lines(lines, writer->file(prepared::kSourceLines));
    has_undated_lines = std::ranges::any_of(lines.times, [](std::int64_t time) { return data::is_missing_time(time); });
    has_missing_values = std::ranges::count(lines.values, prepared::kMissingValue) > 0;
  });
  loaded.has_undated_lines = has_undated_lines;
  loaded.has_missing_values = has_missing_values;
  if (task.stop.stop_requested())
    throw Error(ErrorCode::kCancelled, "stopped while preparing the data; nothing was saved");
  if (task.on_last_step) task.on_last_step();
  writer->write_training(loaded.train);
  if (loaded.test.whole) writer->write_held_out(prepared::kTestPart, *loaded.test.whole);
  if (loaded.validation.whole) writer->write_held_out(prepared::kValidationPart, *loaded.validation.whole);
  if (const RawRatings unknown = std::exchange(loaded.unknown_left_out, {}); unknown.size() > 0)
    prepared::write_lines(unknown, writer->file(prepared::kLeftOutLines));
  if (!loaded.left_out.empty())
    writer->write_held_out(prepared::kLeftOutPart,
                           {loaded.left_out_pairs(loaded.train.users(), loaded.train.items()).items, {}});
  loaded.pairs = sample_pairs(loaded.train.by_user(), loaded.train.users(), loaded.train.items(), *task.pool);
  complete_directory(loaded, *writer);
  writer->commit(loaded.merging);
  return static_cast<const DataRecord&>(loaded);
}

/// Returns the memory needed for a test set that cannot be spilled, or 0 if there is no such set.
std::uint64_t in_memory_test_bytes(const Preparation& task) {
  return task.data.test.empty() || is_text_file(task.data.test, task) ? 0
                                                                      : 3 * predict_part_bytes(task.data.test, true);
}

/// Handles a `shortage` during spilling. Throws Error{kOutOfMemory} unless the data may fit in memory after all.
void require_room_without_spilling(const Preparation& task, const MemoryShortage& shortage) {
  const DataConfig& data = task.data;
  release_freed_memory();
  const std::uint64_t left = memory_left(task.budget);
  // Computes a lower bound for preparing in memory. `needed_bytes` is an overestimate, so only half of it counts. Each
  // id takes `kMoreBytesOfId` more bytes in memory than when spilled.
  constexpr std::uint64_t kMoreBytesOfId = 30;
  const auto* const of_ids = dynamic_cast<const spill::IdShortage*>(&shortage);
  const std::uint64_t least = predict_loading_bytes(data.train, task.rules.use_values, 0) +
                              shortage.needed_bytes() / 2 + (of_ids != nullptr ? kMoreBytesOfId * of_ids->ids() : 0);
  if (least <= left) return;
  // A text test file may still have to be read, and may double the number of ids.
  const std::uint64_t needed =
      shortage.needed_bytes() * (is_text_file(data.test, task) ? 2 : 1) + in_memory_test_bytes(task);
  throw memory_error(needed, left, task.budget, fmt::format("preparing {} ({})", data.train, shortage.message()), "");
}

}  // namespace

DataRecord prepare_spilled(const Preparation& task, const data::Team& team, const prepared::PartHomes& homes) {
  constexpr const char* kRemedy =
      "to share this work, use several files, uncompressed CSV in UTF-8, or Parquet with several row groups";
  constexpr double kUnevenShare = 1.8;
  const std::string& file = task.data.train;
  const auto source = Dataset::is_prepared(file) ? std::make_unique<PreparedSource>(file, *task.pool) : nullptr;
  const std::string test = test_file_of(task, source.get());
  DataRecord record;
  const FileRules how = source ? task.stored_line_rules(*source, record, team)
                               : task.training_rules(record, task.has_usable_times(), estimate_entries(file), team);
  task.log.info(team.size() > 1
                    ? fmt::format("reading {} with {} workers",
                                  source ? source->name_with_reason(task.data, task.rules) : file, team.size())
                    : fmt::format("reading {}; the data may not fit in memory, so it is spilled to disk", file));
  const std::vector<data::PartFile> files = source ? std::vector<data::PartFile>() : data::list_part_files(file);
  const bool is_one_stream = team.size() > 1 && files.size() == 1 && data::is_compressed(files.front().path);
  if (is_one_stream)
    task.log.info(fmt::format("{} is one compressed stream, so one worker parses it; {}", file, kRemedy));

  spill::JobPreparation job{team, homes, how.splits.validation, task.rules.is_for_any_run};
  job.complete = [&](prepared::Writer& writer) {
    static_cast<prepared::BuildResults&>(record) = job.results;
    if (source && !source->record.use_values) record.counts.not_positive = source->record.counts.not_positive;
    if (source && is_same_directory(test, file))
      record.test_facts.not_positive = source->record.test_facts.not_positive;
    complete_directory(record, writer);
  };
  if (source) job.stored = [&](const ReadOptions& options) { return source->worker_shard(options, team.share()); };
  StoredInteractions events;
  team.run_together([&] {
    if (task.joins_validation_file()) require_joinable_validation(task.data, task.rules, "data.validation");
    if (team.index() == 0) events = task.stored_events();
  });
  job.amend = std::bind_front(append_events_and_validation, std::cref(task), std::cref(events));
  const std::uint64_t left = memory_left(task.budget);
  SpilledPreparation work(task.directory,
                          {left - std::min(left, in_memory_test_bytes(task)), 0, task.stop, task.key, false, &job},
                          *task.pool);
  Log of_file = source ? Log() : how.log;  // Each file is described once, even if it is read again.
  Log of_test = task.log;
  const auto after_reading = [&](const RawRatings& about, const ReadOptions& options) {
    log_reading(about.read_as, std::exchange(of_file, {}));
    record_file_metadata(about, options.keep_times, record);
  };
  const auto add_held_out = [&] {
    FileRules beside = task.held_out_rules(record.format, record.read_as);
    beside.log = std::exchange(of_test, {});
    if (is_text_file(test, task)) {
      spill_held_out_file(work, SpilledPreparation::Input::kTest, test, beside);
    } else if (!test.empty()) {
      work.take_test_from([&, beside](const IdMap& users, const IdMap& items) {
        return load_with_id_maps(test, users, items, beside, PreparedPart::kTest, *task.pool);
      });
    }
    if (stores_validation_file(task))
      spill_held_out_file(work, SpilledPreparation::Input::kValidation, task.data.validation_file, beside);
  };
  spill_file(work, file, how, after_reading, add_held_out);
  if (!is_one_stream && job.largest_share * static_cast<double>(team.size()) > kUnevenShare)
    task.log.info(fmt::format("one worker parsed {:.0f}% of {}; {}", 100.0 * job.largest_share, file, kRemedy));
  return record;
}

/// Returns false if the workers' files differ. Each directory is then prepared separately, and the later comparison of
/// the results reports the difference.
bool can_prepare_together(const Preparation& task, const data::Team& team) {
  const DataConfig& data = task.data;
  std::optional<PreparedSource> source;
  if (Dataset::is_prepared(data.train)) source.emplace(data.train, *task.pool);
  const bool has_two_test_sets =
      source && source->record.settings.splits_test() && !test_file_of(task, &*source).empty();
  if (team.any(source ? !source->has_record || has_two_test_sets || !can_spill_validation(task) : !can_spill(task)))
    return false;
  const std::uint64_t digest = source ? source->files->digest() : 0;
  if (team.min(digest) != team.max(digest) || (!source && !data::have_same_files(team, data.train))) return false;
  return std::ranges::all_of(std::array{data.test, data.validation_file}, [&team](const std::string& file) {
    return !team.any(!file.empty() && !Dataset::is_prepared(file)) || data::have_same_files(team, file);
  });
}

DataRecord prepare(const Preparation& task) {
  try {
    if (!surely_fits_in_memory(task, memory_left(task.budget)) && can_spill(task)) return prepare_spilled(task);
  } catch (const MemoryShortage& shortage) {
    require_room_without_spilling(task, shortage);
  }
  return prepare_in_memory(task);
}

}  // namespace concerto
