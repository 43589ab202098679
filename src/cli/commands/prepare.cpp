// `concerto prepare DATA --out DIR`: reads once, keeps both orientations in the form that `train` maps.
#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "cli/commands/commands.hpp"
#include "cli/process/signals.hpp"
#include "config/paths.hpp"
#include "io/storage/listing_cache.hpp"
#include "load/preparing.hpp"
#include "load/reading_rules.hpp"
#include "load/value_checks.hpp"

namespace concerto {
namespace {

/// Returns the settings of the run that `train` would make of the same options.
Config config_of_run(const PrepareArguments& arguments, const Log& log) {
  Config config;
  config.data = arguments.data;
  if (arguments.names_split_by) config.named.emplace_back("data.split.by");
  ModelConfig& model = config.model;
  model.automatic = arguments.is_automatic;
  model.repeats = arguments.keeps_repeats;
  model.values = arguments.values.empty() && !arguments.data.events.empty() ? "weight" : arguments.values;
  if (arguments.is_implicit) model.objective = "implicit";
  const config::ValueKind kind = arguments.names_objective ? config::ValueKind::kRatings : detect_value_kind(config);
  if (kind == config::ValueKind::kNone || (kind == config::ValueKind::kAmounts && model.automatic)) {
    log.info("the data has no column of ratings, so it is prepared as implicit feedback");
    model.objective = "implicit";
    model.automatic = true;
  }
  return with_data_defaults(config);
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
  if (!arguments.values.empty() && arguments.values != "ignore" && arguments.values != "weight") {
    throw Error(ErrorCode::kBadInput, "must be ignore or weight", "--values " + arguments.values);
  }
  if (arguments.data.split && !arguments.data.test.empty()) {
    throw Error(ErrorCode::kBadInput, "a test file cannot be combined with --split; pass only one of them", "--test");
  }
  if (arguments.data.ids == "labels" && arguments.data.users + arguments.data.items > 0) {
    throw Error(ErrorCode::kBadInput, "contradicts --users and --items, which count row numbers", "--ids labels");
  }
  require_data(arguments.data.train, "DATA");
  if (!arguments.data.test.empty()) require_data(arguments.data.test, "--test");
  require_output_parent(arguments.out, "--out");
  require_no_overlap({"--out", arguments.out}, {{"DATA", arguments.data.train}, {"--test", arguments.data.test}});
  const SharedKey key = AtRestKey::held_or_read(arguments.at_rest_key);
  Dataset::check_target(arguments.out, key);
  if (Dataset::is_prepared(arguments.data.train)) {
    throw Error(ErrorCode::kBadInput, "the data is already prepared", arguments.data.train);
  }
  StopSignals signals(console.err);
  ThreadPool pool(arguments.compute.threads);
  const Config config = config_of_run(arguments, console.log);
  const std::string& values = config.model.values;
  ReadingRules rules = reading_rules(config);
  rules.is_for_any_run = rules.keep_left_out = true;
  rules.names_objective = arguments.names_objective;
  rules.keep_times = arguments.keep_times;
  if (values == "ignore") log_ignored_weights(arguments.data, "remove --values ignore", console.log);
  const MemoryBudget budget{arguments.compute.memory_limit_bytes, "--memory-limit"};
  const auto on_last_step = [&signals] { signals.leaves("the prepared directory will be completed first"); };
  const Preparation task{
      {config.data, rules, budget, &pool, console.log, signals.token()}, arguments.out, key, on_last_step};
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
