// `concerto prepare DATA --out DIR`: reads once, keeps both orientations in the form that `train` maps.
#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "app/commands/commands.hpp"
#include "app/process/signals.hpp"
#include "base/storage/listing_cache.hpp"
#include "setup/data/preparing.hpp"
#include "setup/data/reading_rules.hpp"
#include "setup/data/value_checks.hpp"
#include "setup/paths.hpp"

namespace concerto {
namespace {

/// Keeps the counts, because a run with model.alpha uses them. Other runs ignore them, so they need not be valid.
PreparedSizes prepare_with_counts(const Preparation& task, ThreadPool& pool, const Log& log) {
  Preparation counting = task;
  counting.rules.use_values = true;
  try {
    return prepare(counting, pool, log);
  } catch (const Error& error) {
    if (error.code() != ErrorCode::kBadInput && error.code() != ErrorCode::kOutOfMemory) throw;
    const PreparedSizes sizes = prepare(task, pool, log);
    log.warn(fmt::format("the values are not kept: {}; pass --values ignore if you do not need them", error.what()));
    return sizes;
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
  require_apart({"--out", arguments.out}, {{"DATA", arguments.data.train}, {"--test", arguments.data.test}});
  const SharedKey key = AtRestKey::held_or_read(arguments.at_rest_key);
  Dataset::check_target(arguments.out, key);
  if (Dataset::is_prepared(arguments.data.train)) {
    throw Error(ErrorCode::kBadInput, "the data is already prepared", arguments.data.train);
  }
  StopSignals signals(console.err);
  ThreadPool pool(arguments.compute.threads);
  const std::string values = arguments.values.empty() && !arguments.data.events.empty() ? "weight" : arguments.values;
  ReadingRules rules = reading_rules(arguments.is_implicit ? "implicit" : "explicit", values, false);
  rules.keep_times = arguments.keep_times;
  if (values == "ignore") log_ignored_weights(arguments.data, "remove --values ignore", console.log);
  const MemoryBudget budget{arguments.compute.memory_limit_bytes, "--memory-limit"};
  const auto on_last_step = [&signals] { signals.leaves("the prepared directory will be completed first"); };
  const Preparation task{arguments.data, rules, budget, arguments.out, signals.token(), on_last_step, key};
  const PreparedSizes sizes = arguments.is_implicit && values.empty() ? prepare_with_counts(task, pool, console.log)
                                                                      : prepare(task, pool, console.log);
  console.begin_summary();
  console.out << fmt::format("prepared {} users, {} items, {} interactions{} in {}\n", sizes.users, sizes.items,
                             sizes.entries, sizes.held_out > 0 ? fmt::format(", {} held out", sizes.held_out) : "",
                             arguments.out)
              << std::flush;
}

}  // namespace concerto
