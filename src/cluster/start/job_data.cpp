// See job_data.hpp. The shared directory has a prepared directory, and a record of what that format does not keep.
#include "cluster/start/job_data.hpp"

#include <filesystem>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <unistd.h>

#include "concerto/base/checksum.hpp"
#include "concerto/base/pages.hpp"
#include "concerto/base/stored_file.hpp"

#include "base/storage/remote_directory.hpp"
#include "base/storage/storage.hpp"
#include "cluster/exchange/record_bytes.hpp"
#include "setup/data/preparing.hpp"

namespace concerto {
namespace {

constexpr const char* kPreparedName = "prepared";
constexpr const char* kRecordName = "record";

struct TextRecord {
  BuildCounts counts;
  FileFormat format = FileFormat::kAuto;
  ReadAs read_as;
  std::vector<DataPart> parts;
  std::optional<HeldOut> validation;
  UserItems untrained;
  bool is_spilled = false;  ///< Then `untrained` is missing.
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
  fields(record.is_spilled, record.format, record.read_as.has_header, columns.user, columns.item, columns.value,
         columns.time, columns.event);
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

/// Changes with the files and with all settings that decide what is read from them.
std::string key_of_text(const Config& config, const ReadingRules& rules, const SharedKey& key) {
  Config reading;
  reading.data = config.data;
  std::string text = fmt::format("{} {} {} {} {} {} {} {} {}", CONCERTO_VERSION, config_to_json(reading),
                                 rules.is_implicit, rules.use_values, rules.need_values, rules.half_life_seconds,
                                 rules.keep_left_out, rules.trains_on_validation, key ? key->id() : 0);
  text += fmt::format(" {} {} {} {}", rules.keep_times, rules.wants_times, rules.keeps_repeats, rules.is_automatic);
  for (const std::string& file : {config.data.train, config.data.test, config.data.validation_file}) {
    if (file.empty()) continue;
    text += fmt::format(" {}", Dataset::is_prepared(file) ? storage::identity_in(file, "prepared.bin").changed_ns
                                                          : static_cast<std::int64_t>(stamp_of_input(file).digest));
  }
  return checksum_text(checksum(std::as_bytes(std::span(text))));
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
          false,
          test != nullptr ? test->named_unknown : std::vector<NamedEntry>(),
          loaded.reference_time,
          loaded.train.times().merged};
}

TextRecord prepare_by_spilling(const Preparation& task, ThreadPool& pool, const Log& log) {
  Preparation without_left_out = task;
  without_left_out.rules.keep_left_out = false;
  without_left_out.data.validation_file.clear();
  const PreparedSizes sizes = prepare(without_left_out, pool, log);
  release_freed_memory();
  const Dataset::Opened opened = Dataset::open(task.directory, pool);
  const Dataset& train = opened.dataset;
  TextRecord record{sizes.counts, sizes.format, sizes.read_as, {}, {}, {}, true};
  if (task.rules.keep_left_out &&
      (dataset_options(task.data, task.rules).filters_values() || task.data.min_count > 1)) {
    log.info(
        "lines that were dropped are not stored as seen; to leave them out of recommendations, pass the original file "
        "as --exclude");
  }
  if (const std::string& file = task.data.validation_file; !file.empty()) {
    record.validation =
        load_into_rows(file, train.users(), train.items(), held_out_rules(task.data, task.rules, sizes.format, log),
                       PreparedPart::kTest, pool);
  }
  std::optional<HeldOut> test;
  if (opened.held_out.is_there())
    test = opened.held_out.of_users(std::vector<RowRange>{{0, train.lengths(Side::kUsers).rows}}, true);
  record.parts =
      data_parts(train, test ? &*test : nullptr, record.validation ? &*record.validation : nullptr, task.data);
  return record;
}

void fill_with_text(const std::filesystem::path& directory, Preparation task, ThreadPool& pool, const Log& log) {
  task.directory = directory / kPreparedName;
  const bool needs_names = dataset_options(task.data, task.rules).names_unknown &&
                           (task.data.split || !task.data.test.empty() || task.data.min_count > 1 ||
                            dataset_options(task.data, task.rules).filters_values());  // Spilling drops cold ids.
  const bool can_spill = !needs_names && !task.data.splits_validation() && task.rules.half_life_seconds == 0.0 &&
                         !task.rules.trains_on_validation;
  const bool spills = can_spill && needs_spilling(task);
  if (spills && task.rules.is_automatic)
    task.rules.keep_times =
        task.rules.keep_times || !recognize(task.data.train, read_options(task.data, task.rules)).columns.time.empty();
  TextRecord record = spills ? prepare_by_spilling(task, pool, log) : prepare_in_one_piece(task, pool, log);
  if (spills && task.rules.is_automatic && task.rules.is_implicit && task.rules.keep_times &&
      record.counts.merged_duplicates > 0)
    log.warn("the data exceeds the memory, so model.auto validates with only the latest time of each repeated pair");
  RecordEncoder encoder;
  text_record_fields(encoder, record);
  StoredOutput file(directory / kRecordName, task.key);
  file.write(encoder.bytes());
  file.finish();
}

SharedData open_text(const std::filesystem::path& directory, const Preparation& task, ThreadPool& pool) {
  const std::string bytes = StoredInput(directory / kRecordName).text();
  RecordDecoder decoder(bytes);
  TextRecord record;
  text_record_fields(decoder, record);
  decoder.require_whole((directory / kRecordName).string());
  Dataset::Opened opened = Dataset::open(directory / kPreparedName, pool);
  SharedData data{
      std::move(opened.dataset), std::move(opened.held_out), {}, record.counts, std::move(record.parts), record.format,
      std::move(record.read_as)};
  if (record.validation) data.named_validation = std::move(record.validation->named_unknown);
  if (record.validation) data.validation = SharedHeldOut(*std::move(record.validation));
  if (record.is_spilled && task.rules.hides_held_out()) {
    if (task.data.splits_test()) data.unread_untrained.push_back(data.test);
    if (data.validation.is_there()) data.unread_untrained.push_back(data.validation);
  }
  data.named_test = std::move(record.named_test);
  data.reference_time = record.reference_time;
  data.train.set_times({{}, {}, std::move(record.merged)});
  data.untrained = std::move(record.untrained);
  return data;
}

/// Nothing for data that is read faster than it is written, and where this worker may write nowhere.
std::optional<std::filesystem::path> place_for_text(const Config& config) {
  constexpr std::uint64_t kSmallBytes = std::uint64_t{1} << 20U;
  if (Dataset::is_prepared(config.data.train) || stamp_of_input(config.data.train).bytes < kSmallBytes)
    return std::nullopt;
  for (const std::string& neighbor : {config.output.model, config.data.train}) {
    std::filesystem::path folder = storage::folder_beside(neighbor);
    if (access(folder.c_str(), W_OK) == 0) return folder;
  }
  return std::nullopt;
}

}  // namespace

JobData load_job_data(const JobLoading& job, ThreadPool& pool) {
  const auto& [config, rules, budget, team, log, stop] = job;
  if (const std::optional<std::filesystem::path> folder = place_for_text(config)) {
    const SharedKey key = AtRestKey::held_or_read(config.security.at_rest_key);
    // The other workers of this machine wait meanwhile, so their memory is free.
    const Preparation task{config.data, rules, {budget.configured_bytes}, {}, stop, {}, key};
    try {
      auto directory = std::make_unique<SharedDirectory>(
          *folder, ".concerto-data", key_of_text(config, rules, key),
          [&](const std::filesystem::path& path) { fill_with_text(path, task, pool, log); }, stop);
      release_freed_memory();
      SharedData data = open_text(directory->path(), task, pool);
      return {std::move(directory), std::move(data)};
    } catch (const Error& error) {
      if (error.code() != ErrorCode::kIo) throw;
      log.warn(std::string("cannot share the prepared data with other workers, so this worker reads all of it: ") +
               error.what());
    }
  }
  return {nullptr, load_shared_data(config.data, rules, budget, pool, log, stop)};
}

}  // namespace concerto
