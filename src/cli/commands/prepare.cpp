// `concerto prepare DATA --out DIR`: reads once, keeps both orientations in the form that `train` maps.
#include <algorithm>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "cli/commands/commands.hpp"
#include "cli/process/signals.hpp"
#include "config/paths.hpp"
#include "io/storage/listing_cache.hpp"
#include "load/preparing.hpp"
#include "load/reading_rules.hpp"
#include "load/value_checks.hpp"
#include "load/value_meaning.hpp"

namespace concerto {
namespace {

/// Returns the settings of the run that `train` would make of the same options.
Config config_of_run(const PrepareArguments& arguments, const Log& log) {
  config::RunSettings settings = arguments.settings;
  settings.flags.push_back({"DATA", "data.train", arguments.data});
  auto [config, file, note] = config::load_run_config(settings, ConfigUse::kAny, detect_value_kind);
  if (!note.empty()) log.info("the data has no column of ratings that vary, so it is prepared as implicit feedback");
  const auto is_open = [&named = config.named](const char* key) { return std::ranges::count(named, key) == 0; };
  if (is_open("data.duplicates")) config.data.duplicates.clear();  // Each run chooses by its objective.
  // An empty value keeps the values if they can be read.
  if (is_open("model.values")) config.model.values = config.data.events.empty() ? "" : "weight";
  return config;
}

/// Keeps the counts, because a run with model.alpha uses them. Other runs ignore them, so they need not be valid.
DataRecord prepare_with_counts(const Preparation& task) {
  Preparation counting = task;
  counting.rules.use_values = true;
  try {
    return prepare(counting);
  } catch (const Error& error) {
    if (error.code() != ErrorCode::kBadInput && error.code() != ErrorCode::kOutOfMemory) throw;
    DataRecord record = prepare(task);
    // A run that would have used them gets a warning.
    task.log.info(
        fmt::format("the values are not kept: {}; pass --values ignore if you do not need them", error.what()));
    return record;
  }
}

}  // namespace

void run_prepare(const PrepareArguments& arguments, Console& console) {
  const storage::ListingCache listings;
  StopSignals signals(console.err);
  const Config given = config_of_run(arguments, console.log);
  require_data(arguments.data, "DATA");
  if (Dataset::is_prepared(arguments.data))
    throw Error(ErrorCode::kBadInput, "the data is already prepared", arguments.data);
  const Config config = with_data_defaults(given);
  if (!config.data.test.empty()) require_data(config.data.test, "--test");
  require_output_parent(arguments.out, "--out");
  require_no_overlap({"--out", arguments.out}, {{"DATA", arguments.data}, {"--test", config.data.test}});
  const SharedKey key = AtRestKey::held_or_read(config.security.at_rest_key);
  Dataset::check_target(arguments.out, key);
  ThreadPool pool(config.compute.threads);
  const std::string& values = config.model.values;
  DataSpec rules = reading_rules(config);
  rules.is_for_any_run = rules.keep_left_out = true;
  rules.names_objective = !config.data.events.empty() ||
                          std::ranges::count(arguments.settings.flags, "model.objective", &config::KeyFlag::key) > 0;
  rules.keep_times = arguments.keep_times;
  const MemoryBudget budget{config.compute.memory_limit_bytes, "--memory-limit"};
  const Preparation task{{config.data, rules, budget, &pool, console.log, signals.token()}, arguments.out, key};
  DataRecord record = rules.is_implicit && values.empty() ? prepare_with_counts(task) : prepare(task);
  if (!rules.use_values) record.counts.outliers.clear();  // A run that uses the counts gets this warning.
  check_data(record, config.data, rules, console.log);
  const prepared::TrainingSummary& sizes = record.summary;
  const EntryIndex held_out = record.test_facts.entries;
  console.begin_summary();
  console.out << fmt::format("prepared {} users, {} items, {} interactions{} in {}\n", sizes.users, sizes.items,
                             sizes.entries, held_out > 0 ? fmt::format(", {} held out", held_out) : "", arguments.out)
              << std::flush;
}

}  // namespace concerto
