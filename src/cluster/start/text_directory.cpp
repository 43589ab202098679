// The directory has a prepared directory, and a record of what that format does not keep (see text_directory.hpp).
#include "cluster/start/text_directory.hpp"

#include <array>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/pages.hpp"
#include "concerto/base/stored_file.hpp"
#include "concerto/data/partition.hpp"

#include "cluster/exchange/record_bytes.hpp"
#include "data/bytes/file_source.hpp"
#include "data/bytes/part_files.hpp"
#include "data/prepared/held_out_parts.hpp"
#include "data/spill/job_preparation.hpp"
#include "setup/data/user_items.hpp"
#include "setup/data/value_checks.hpp"
#include "setup/memory.hpp"

namespace concerto {
namespace {

constexpr const char* kPreparedName = "prepared";
constexpr const char* kRecordName = "record";

struct TextRecord {
  BuildCounts counts;
  FileFormat format = FileFormat::kAuto;
  ReadAs read_as;
  std::vector<DataPart> parts;
  /// Spilling leaves the entries of a validation split, and most untrained pairs, in the prepared directory instead.
  std::optional<HeldOut> validation;
  UserItems untrained;

  std::vector<NamedEntry> named_test{};
  std::optional<double> reference_time{};
  std::vector<MergedEntry> merged{};
};

/// Only what workers and the report use.
void text_record_fields(auto& fields, auto& record) {
  const auto plain = [&](auto& value) { fields(value); };
  const auto matrix = [&](auto& rows) {
    fields(rows.rows, rows.column_count);
    fields.each(rows.offsets, plain);
    fields.each(rows.columns, plain);
    fields.each(rows.values, plain);
  };
  auto& counts = record.counts;
  auto& columns = record.read_as.columns;
  fields(counts.read, counts.merged_duplicates, counts.below_min_value, counts.of_rare_items, counts.above_max_value,
         counts.capped, counts.only_seen);
  fields(record.format, record.read_as.has_header, columns.user, columns.item, columns.value, columns.time,
         columns.event);
  fields.each(record.reference_time, plain);
  fields.each(record.merged, [&](auto& one) { fields(one.time, one.entry, one.value); });
  fields.each(counts.filtered_items, plain);
  for (IdMap* ids : {&record.untrained.other_users, &record.untrained.other_items}) {
    std::vector<std::byte> image = ids->size() > 0 ? ids->serialize() : std::vector<std::byte>();
    fields.each(image, plain);
    if (ids->size() == 0 && !image.empty()) *ids = IdMap::deserialize(image, kRecordName);
  }
  fields.each(record.parts, [&](auto& part) { fields(part.key, part.digest, part.words); });
  fields.each(record.validation, [&](auto& part) {
    matrix(part.known);
    fields.each(part.unknown, [&](auto& entry) { fields(entry.user, entry.item, entry.value); });
    fields(part.unknown_users);
    fields.each(part.named_unknown, [&](auto& entry) { fields(entry.user, entry.item, entry.value); });
  });
  matrix(record.untrained.items);
  matrix(record.untrained.other_pairs);
  fields.each(record.named_test, [&](auto& entry) { fields(entry.user, entry.item, entry.value); });
}

TextRecord prepare_in_one_piece(const Preparation& task, ThreadPool& pool, const Log& log) {
  LoadedData loaded = load_data(task.data, task.rules, task.budget, pool, log, task.stop);
  const HeldOut* const test = loaded.test ? &*loaded.test : nullptr;
  loaded.train.write(task.directory, test, loaded.merging, task.key);
  return {loaded.counts,
          loaded.format,
          loaded.read_as,
          data_parts(loaded.train, test, loaded.validation ? &*loaded.validation : nullptr, task.data),
          std::move(loaded.validation),
          std::move(loaded.untrained),
          test != nullptr ? test->named_unknown : std::vector<NamedEntry>(),
          loaded.reference_time,
          loaded.train.times().merged};
}

TextRecord record_of_spilled(const Preparation& task, const PreparedSizes& sizes, spill::JobResults results,
                             ThreadPool& pool, const Log& log) {
  const DataConfig& data = task.data;
  const Dataset::Opened opened = Dataset::open(task.directory, pool);
  const Dataset& train = opened.dataset;
  TextRecord record{sizes.counts,
                    sizes.format,
                    sizes.read_as,
                    {},
                    {},
                    {},
                    std::move(results.named_test),
                    results.reference_time,
                    std::move(results.merged)};
  if (results.lacks_merged)
    log.warn("the data exceeds the memory, so model.auto validates with only the latest time of each repeated pair");
  if (results.lacks_unknown_left_out)
    log.warn(
        "the data exceeds the memory, so dropped and held-out interactions of unknown users or items are not stored as "
        "seen; to leave them out of recommendations, pass the original file as --exclude");
  leave_out_validation_file(results.unknown_left_out, sizes.format, data, task.rules, pool);
  if (results.unknown_left_out.size() > 0)
    record.untrained = untrained_pairs(results.unknown_left_out, train.users(), train.items(), pool);
  SharedHeldOut validation = prepared::open_part(task.directory, prepared::kValidationPart, 0, pool);
  if (validation.is_there()) {
    HeldOut& rest = record.validation.emplace();
    rest.unknown_users = results.unknown_validation_users;
    rest.named_unknown = std::move(results.named_validation);
  } else if (!data.validation_file.empty()) {
    const HeldOut& part = record.validation.emplace(
        read_held_out_file(data.validation_file, train, sizes.format, data, task.rules, task.budget, pool, log));
    if (task.rules.hides_held_out()) add_pairs(record.untrained, part.known.view());
    validation = &part;
  }
  record.parts = data_parts(train, opened.held_out, validation, data);
  const RowIndex users = train.lengths(Side::kUsers).rows;
  const std::array first_users{cut_batches(users, 8 * (1 + train.entries() / users)).front()};
  log_unrated_marks(train.local_rows(Side::kUsers, first_users).values, task.rules, log);
  log_odd_users(train, log);
  const std::uint64_t test_bytes = 8 * opened.held_out.facts().entries() + 32 * std::uint64_t{users};
  if (!task.rules.is_implicit && !data.test.empty() && test_bytes < memory_left(task.budget) / 2) {
    log_outliers(opened.held_out.of_users(std::array{RowRange{0, users}}, false).known.view(), train.users(),
                 train.items(), dataset_options(data, task.rules), data.test,
                 "correct the file, because such a value dominates the error metrics", log);
  }
  return record;
}

void write_record(const std::filesystem::path& directory, TextRecord record, const SharedKey& key) {
  RecordEncoder encoder;
  text_record_fields(encoder, record);
  StoredOutput file(directory / kRecordName, key);
  file.write(encoder.bytes());
  file.finish();
}

}  // namespace

bool can_fill_together(const Preparation& task) {
  return can_spill(task) && !(task.rules.trains_on_validation && !task.data.validation_file.empty());
}

void fill_alone(const std::filesystem::path& directory, Preparation task, ThreadPool& pool, const Log& log) {
  task.directory = directory / kPreparedName;
  try {
    if (can_fill_together(task) && needs_spilling(task)) return fill_together(directory, task, {}, true, pool, log);
  } catch (const MemoryShortage& shortage) {
    require_room_without_spilling(task, shortage);
  }
  write_record(directory, prepare_in_one_piece(task, pool, log), task.key);
}

void fill_together(const std::filesystem::path& directory, Preparation task, const data::Team& team, bool writes,
                   ThreadPool& pool, const Log& log) {
  constexpr const char* kRemedy =
      "to share this work, use several files, uncompressed CSV in UTF-8, or Parquet with several row groups";
  constexpr double kUnevenShare = 1.8;
  if (task.rules.trains_on_validation) task.data = without_validation(task.data);
  const std::string& file = task.data.train;
  require_times(task.data, task.rules);
  if (task.rules.wants_times && !task.rules.is_automatic)
    task.rules.wants_times = !team.any(!do_times_fit(estimate_entries(file), {task.budget.configured_bytes}));
  spill::JobPreparation job{team, writes, held_out_splits(task.data).validation};
  task.directory = directory / kPreparedName;
  task.job = &job;
  const std::vector<data::PartFile> files = data::files_of(file);
  const bool is_one_stream = team.size() > 1 && files.size() == 1 && data::is_compressed(files.front().path);
  if (is_one_stream) log.info(fmt::format("{} is one compressed stream, so one worker parses it; {}", file, kRemedy));
  const PreparedSizes sizes = prepare_spilled(task, pool, log);
  if (!is_one_stream && job.largest_share * static_cast<double>(team.size()) > kUnevenShare)
    log.info(fmt::format("one worker parsed {:.0f}% of {}; {}", 100.0 * job.largest_share, file, kRemedy));
  release_freed_memory();
  if (writes) write_record(directory, record_of_spilled(task, sizes, std::move(job.results), pool, log), task.key);
}

SharedData open_text(const std::filesystem::path& directory, ThreadPool& pool) {
  const std::string bytes = StoredInput(directory / kRecordName).text();
  RecordDecoder decoder(bytes);
  TextRecord record;
  text_record_fields(decoder, record);
  decoder.require_whole((directory / kRecordName).string());
  Dataset::Opened opened = Dataset::open(directory / kPreparedName, pool);
  SharedData data{
      std::move(opened.dataset), std::move(opened.held_out), {}, record.counts, std::move(record.parts), record.format,
      std::move(record.read_as)};
  if (record.validation) {
    data.named_validation = std::move(record.validation->named_unknown);
    data.validation = prepared::open_part(directory / kPreparedName, prepared::kValidationPart,
                                          record.validation->unknown_users, pool);
    if (!data.validation.is_there()) data.validation = SharedHeldOut(*std::move(record.validation));
  }
  const SharedHeldOut left_out = prepared::open_part(directory / kPreparedName, prepared::kLeftOutPart, 0, pool);
  if (left_out.is_there()) data.unread_untrained.push_back(left_out);
  data.named_test = std::move(record.named_test);
  data.reference_time = record.reference_time;
  data.train.set_times({{}, {}, std::move(record.merged)});
  data.untrained = std::move(record.untrained);
  return data;
}

}  // namespace concerto
