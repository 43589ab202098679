// Which way is taken, and what is said of spilled data: the lines of load_data, from what was seen on the way.
#include "setup/data/preparing.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "concerto/base/pages.hpp"

#include "data/spill/id_shortage.hpp"
#include "data/spill/job_preparation.hpp"
#include "setup/data/overlaps.hpp"
#include "setup/data/value_checks.hpp"

namespace concerto {
namespace {

bool is_text_file(const std::string& file, const Preparation& task) {
  return !file.empty() && !Dataset::is_prepared(file) && can_be_spilled(file, parse_format(task.data.format));
}

/// The memory of the string ids if each line had a new one, judging by the first line. It is 0 if the ids are numbers.
std::uint64_t most_label_bytes(const Preparation& task) {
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

/// The ids and the compression ratio are not known yet, so this errs on the high side, and by far under a configured
/// limit.
bool surely_fits(const Preparation& task, std::uint64_t left) {
  constexpr std::uint64_t kTimesForAnyIds = 64;
  const std::uint64_t times = task.budget.configured_bytes > 0 ? 16 : 3;
  std::uint64_t least = predict_loading_bytes(task.data.train, true, task.data.users + task.data.items);
  if (!task.data.test.empty()) least += predict_part_bytes(task.data.test, true);
  if (least > left / times) return false;
  return least <= left / kTimesForAnyIds || 3 * least + most_label_bytes(task) <= left;
}

PreparedSizes prepare_in_memory(const Preparation& task, ThreadPool& pool, const Log& log) {
  const LoadedData loaded = load_data(task.data, task.rules, task.budget, pool, log, task.stop);
  if (task.on_last_step) task.on_last_step();
  loaded.train.write(task.directory, loaded.test ? &*loaded.test : nullptr, loaded.merging, task.key);
  return {loaded.train.users().used(),
          loaded.train.items().used(),
          loaded.train.entries(),
          loaded.test ? loaded.test->entries() : 0,
          loaded.counts,
          loaded.format,
          loaded.read_as};
}

void log_prepared(const PreparedFacts& facts, const Preparation& task, const Log& log) {
  const PreparedTestFacts test = facts.test.value_or(PreparedTestFacts{});
  if (const std::string& file = task.data.test; !file.empty()) {
    if (!dataset_options(task.data, task.rules).names_unknown) log_unknown_ids(file, test.user_ids, test.item_ids, log);
    if (!Dataset::is_prepared(file))
      log_held_out_match(file, test.known, test.entries, dataset_options(task.data, task.rules).names_unknown, log);
    if (!task.rules.keeps_repeats) warn_of_known_answers(file, test.trained, test.known, log);
    log_not_positive(test.not_positive, file, log);
  }
  const PreparedTestFacts validation = task.job != nullptr ? task.job->results.validation : PreparedTestFacts{};
  if (task.job != nullptr && task.rules.wants_times) log_latest_time(task.job->results.sampled_times, log);
  log.info(fmt::format("{} users, {} items, {} training interactions{}{}", facts.users, facts.items, facts.entries,
                       facts.test ? fmt::format(", {} test interactions", test.entries) : "",
                       validation.entries > 0 ? fmt::format(", {} validation interactions", validation.entries) : ""));
  log_counts(facts.counts, log);
  log_not_positive(facts.counts.not_positive, task.data.train, log);
  log_equal_values(facts.extremes, task.rules, log);
  log_large_values(facts.extremes, task.rules, log);
  if (task.rules.is_implicit) log_dislikes(test.dislikes, "test", log);
  if (task.rules.is_implicit) log_dislikes(validation.dislikes, "validation", log);
}

/// The memory for a test set that cannot be spilled.
std::uint64_t bytes_of_test(const Preparation& task) {
  return task.data.test.empty() || is_text_file(task.data.test, task) ? 0
                                                                      : 3 * predict_part_bytes(task.data.test, true);
}

}  // namespace

PreparedSizes prepare_spilled(const Preparation& task, ThreadPool& pool, const Log& log) {
  const DataConfig& data = task.data;
  const std::size_t workers = task.job != nullptr ? task.job->team.size() : 1;
  log.info(workers > 1
               ? fmt::format("reading {} with {} workers", data.train, workers)
               : fmt::format("reading {}; the data may not fit in memory, so it is spilled to disk", data.train));
  const std::uint64_t left = memory_left(task.budget);
  SpilledPreparation work(task.directory,
                          {left - std::min(left, bytes_of_test(task)), 0, task.stop, task.key, false, task.job}, pool);
  FileRules how{read_options(data, task.rules), dataset_options(data, task.rules), {}, {}, log};
  how.wants_times = task.rules.wants_times && !recognize(data.train, how.reading).columns.time.empty();
  FileRules beside;
  FileFormat format = FileFormat::kAuto;
  ReadAs read_as;
  const auto after_reading = [&](const RawRatings& about) {
    log_reading(about.read_as, log);
    format = about.format;
    read_as = about.read_as;
    beside = held_out_rules(data, task.rules, about.format, log);
  };
  const auto add_test = [&] {
    if (is_text_file(data.test, task)) {
      spill_test_file(work, data.test, beside);
      beside.log = {};  // it has said how the file is read
    } else if (!data.test.empty()) {
      work.take_test_from([&](const IdMap& users, const IdMap& items) {
        return load_into_rows(data.test, users, items, beside, PreparedPart::kTest, pool);
      });
    }
  };
  const PreparedFacts facts = spill_file(work, data.train, how, held_out_splits(data), after_reading, add_test);
  log_prepared(facts, task, log);
  return {facts.users, facts.items, facts.entries, facts.test ? facts.test->entries : 0, facts.counts, format, read_as};
}

bool can_spill(const Preparation& task) {
  return is_text_file(task.data.train, task) && task.data.event_store.empty();
}

bool needs_spilling(const Preparation& task) {
  return !surely_fits(task, memory_left(task.budget)) && can_spill(task);
}

void require_room_without_spilling(const Preparation& task, const MemoryShortage& shortage) {
  const DataConfig& data = task.data;
  release_freed_memory();
  const std::uint64_t left = memory_left(task.budget);
  // That figure errs on the high side, so data that may well fit is not refused. Ids take more in memory, though.
  constexpr std::uint64_t kMoreBytesOfId = 30;
  const auto* const of_ids = dynamic_cast<const spill::IdShortage*>(&shortage);
  const std::uint64_t least = predict_loading_bytes(data.train, task.rules.use_values, 0) +
                              shortage.needed_bytes() / 2 + (of_ids != nullptr ? kMoreBytesOfId * of_ids->ids() : 0);
  if (least <= left) return;
  // A test file that is still to be read may have as many ids again.
  const std::uint64_t needed = shortage.needed_bytes() * (is_text_file(data.test, task) ? 2 : 1) + bytes_of_test(task);
  throw memory_error(needed, left, task.budget, fmt::format("preparing {} ({})", data.train, shortage.message()), "");
}

PreparedSizes prepare(const Preparation& task, ThreadPool& pool, const Log& log) {
  try {
    if (needs_spilling(task)) return prepare_spilled(task, pool, log);
  } catch (const MemoryShortage& shortage) {
    require_room_without_spilling(task, shortage);
  }
  return prepare_in_memory(task, pool, log);
}

}  // namespace concerto
