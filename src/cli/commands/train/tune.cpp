// `concerto tune DATA|CONFIG`: searches for better hyperparameters on a validation set, and writes them as a
// configuration file. The test set is never used.
#include <algorithm>
#include <array>
#include <chrono>
#include <filesystem>
#include <limits>

#include <fmt/format.h>

#include "concerto/base/at_rest_key.hpp"
#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/passwords.hpp"
#include "base/shell_quote.hpp"
#include "cli/commands/commands.hpp"
#include "cli/output/progress.hpp"
#include "cli/output/summary.hpp"
#include "cli/process/signals.hpp"
#include "config/paths.hpp"
#include "io/storage/pipes.hpp"
#include "io/storage/storage.hpp"
#include "load/fitted_settings.hpp"
#include "load/reading_rules.hpp"
#include "load/value_meaning.hpp"
#include "run/setting_search.hpp"
#include "run/tune/page.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;
using Clock = std::chrono::steady_clock;

SearchBudget parse_budget(const std::string& text) {
  SearchBudget budget{std::numeric_limits<std::uint64_t>::max(), std::numeric_limits<double>::infinity()};
  const std::size_t unit = text.find(" epoch");
  const bool counts_epochs = unit != std::string::npos && text.find_first_not_of("0123456789") == unit;
  if (counts_epochs && unit > 0 && unit < 10) {
    budget.epochs = std::stoull(text.substr(0, unit));
    return budget;
  }
  try {
    budget.seconds = parse_duration(text, "--budget");
  } catch (const Error&) {
    throw Error(ErrorCode::kBadInput,
                "must be a duration such as 90s, 10m or 1h, or a number of epochs such as \"60 epochs\"",
                "--budget " + text);
  }
  return budget;
}

/// The paths of the two output files: the tuned configuration and the HTML report.
struct TuneOutputPaths {
  std::string config;
  std::string page;
};

constexpr std::string_view kTunedConfigHeader = "# Settings by `concerto tune`: ";

bool has_contents(const std::string& file) {
  const storage::Entry entry = storage::status(file);
  return entry.kind == storage::Kind::kFile && entry.size > 0;
}

/// Throws if an output would overwrite an unrelated file. A default path may replace only the output of an earlier
/// search, and --out may replace only a configuration.
void require_replaceable(const TuneOutputPaths& targets, const TuneArguments& arguments) {
  const auto refuse = [](const std::string& file, const char* option) {
    throw Error(
        ErrorCode::kBadInput,
        fmt::format("the file exists and was not written by concerto tune; remove it, or pass another {}", option),
        file);
  };
  storage::require_local(targets.config, "a configuration cannot be used", "pass a local file as --out");
  if (has_contents(targets.config)) {
    const bool is_replaceable = arguments.out.empty() ? read_file(targets.config).starts_with(kTunedConfigHeader)
                                                      : config::is_configuration(targets.config, true);
    if (!is_replaceable) refuse(targets.config, "--out");
  }
  if (arguments.page.empty() && has_contents(targets.page) && !read_file(targets.page).contains("oncerto tune")) {
    refuse(targets.page, "--page");
  }
}

/// Returns "ratings" for data/ratings.csv.gz, so that results are named after the data, in the working directory.
std::string stem_of_data(const std::string& data) {
  if (storage::is_pipe(data)) return "data";
  const fs::path name = normalized_absolute_path(data).filename();
  const auto is_extension = [&](const char* extension) { return name.extension() == extension; };
  const bool is_compressed = std::ranges::any_of(std::array{".gz", ".bz2", ".xz", ".zst"}, is_extension);
  return (is_compressed ? name.stem() : name).stem().string();
}

TuneOutputPaths resolve_tune_outputs(const TuneArguments& arguments, const Config& config,
                                     const std::string& config_file) {
  TuneOutputPaths targets{arguments.out, arguments.page};
  if (targets.config.empty()) {
    targets.config = config_file.empty() ? stem_of_data(config.data.train) + ".tuned.toml"
                                         : fs::path(config_file).replace_extension(".tuned.toml").string();
  }
  if (targets.page.empty()) targets.page = fs::path(targets.config).replace_extension(".html").string();
  require_file_target(targets.config, "--out");
  require_file_target(targets.page, "--page");
  std::vector<NamedPath> inputs = inputs_of(
      config.data,
      {{"CONFIG", config_file}, {"model.warm_start", config.model.warm_start}, {"output.model", config.output.model}});
  require_no_overlap({"--page", targets.page}, inputs);
  inputs.push_back({"--page", targets.page});
  require_no_overlap({"--out", targets.config}, inputs);
  require_replaceable(targets, arguments);
  return targets;
}

/// Prints a line of the table of trials, with the header before the first one.
void print_trial(std::ostream& out, std::size_t number, const SearchTrial& trial, const std::string& metric) {
  if (number == 1) out << fmt::format("{:>5} {:>7} {:>12} {:>8}  settings\n", "trial", "epochs", metric, "seconds");
  std::string settings;
  for (const auto& [name, value] : trial.settings)
    settings += fmt::format("{}{} {}", settings.empty() ? "" : ", ", name.substr(name.find('.') + 1), value);
  out << fmt::format("{:>5} {:>7} {:>12.5g} {:>8.2f}  {}\n", number, trial.epochs, trial.score, trial.seconds, settings)
      << std::flush;
}

/// Returns the tuned configuration as a TOML file for `concerto train`.
std::string tuned_toml(const Config& config, const Metric& metric, double score) {
  return fmt::format("{}{} {:.5g} on the validation set.\n\n{}", kTunedConfigHeader, metric.name, score,
                     without_passwords(config_to_toml(config)));
}

}  // namespace

int run_tune(const TuneArguments& arguments, Console& console) {
  StopSignals signals(console.err);
  const Clock::time_point begin = Clock::now();
  const SearchBudget budget = parse_budget(arguments.budget);
  SharedKey key;  // Holds the encryption key while data is read, because a pipe or a prompt supplies it only once.
  config::RunConfig given = config::load_run_config(arguments.settings, ConfigUse::kAny, make_value_kind_detector(key));
  if (!given.note.empty()) console.log.info(given.note);
  std::string& model = given.config.output.model;  // This path goes into the tuned configuration.
  const bool is_model_named = !model.empty();
  if (!is_model_named) model = stem_of_data(arguments.out.empty() ? given.config.data.train : arguments.out) + ".model";
  if (!key) key = AtRestKey::read(given.config.security.at_rest_key);
  const Config config = with_warm_start_shape(with_data_defaults(given.config));
  const Metric metric = search_metric(config, arguments.metric);
  const TuneOutputPaths targets = resolve_tune_outputs(arguments, config, given.file);
  if (fs::path(targets.config).extension() == ".model") {
    console.log.warn(fmt::format("--out {}: tune writes a configuration file, not a model", targets.config));
  }
  require_data(config.data.train, "data.train");
  if (!config.output.snapshots.empty())
    console.log.info("output.checkpoints is ignored, because trials write no checkpoints");
  Engine engine(config.compute, console.log);

  LoadedData data = load_data(search_data_config(config), reading_rules(config), {config.compute.memory_limit_bytes},
                              engine.pool(), console.log, signals.token());
  tune::SearchSummary facts{given.file.empty() ? config.data.train : given.file,
                            fmt::format("{}: {} training and {} validation interactions", config.data.train,
                                        data.train.entries(), data.validation.whole->entries()),
                            metric.name, metric.higher_is_better(), targets.config};
  const auto on_trial = [&, count = std::size_t{0}](const SearchTrial& trial) mutable {
    print_trial(console.out, ++count, trial, metric.name);
    signals.leaves("the best settings so far are kept");
  };
  const auto [space, whole, outcome, gain] =
      search_settings(config, std::move(data), {metric, budget, on_trial, signals.token(), true}, engine, console.log);
  if (outcome.trials.empty()) {
    throw Error(ErrorCode::kCancelled, "stopped before the first trial finished; nothing was written", "tune");
  }

  const tune::Trial& best = outcome.trials[outcome.best];
  Config tuned = whole.at(best.point);
  // The prepared directory supplies the other data settings.
  if (Dataset::is_prepared(config.data.train)) tuned.data = given.config.data;
  write_file(targets.config, tuned_toml(tuned, metric, best.score));
  facts.settings = whole.settings(best.point);
  facts.seconds = std::chrono::duration<double>(Clock::now() - begin).count();
  write_file(targets.page, tune::render_search_page(space, outcome, facts));

  const std::string from = best.point == tune::Point{}
                               ? std::string("no trial was clearly better than the initial settings")
                               : fmt::format("the initial settings scored {:.5g}", outcome.initial_trial().score);
  console.begin_summary();
  console.out << fmt::format("\nbest of {} trial{} in {}: trial {}, {} {:.5g}; {}\n", outcome.trials.size(),
                             outcome.trials.size() == 1 ? "" : "s", duration_text(facts.seconds), outcome.best + 1,
                             metric.name, best.score, from);
  if (!gain.empty()) console.out << gain << '\n';
  if (outcome.has_converged)
    console.out << "the search ended early, because smaller steps would be lost in the noise\n";
  if (!config.data.has_validation())
    console.out << "the saved settings are rescaled to the whole training set, so they differ from the trial's\n";
  print_row(console.out, "settings", targets.config);
  print_row(console.out, "page", targets.page);
  console.out << fmt::format("\nTo train with these settings, run:\n  concerto train {}{}{}\n",
                             shell_quote_path(targets.config),
                             storage::is_pipe(config.data.train) ? " --set data.train=FILE" : "",
                             is_model_named ? "" : " --out " + shell_quote_path(config.output.model))
              << std::flush;
  return signals.token().stop_requested() ? StopSignals::kStoppedStatus : 0;
}

}  // namespace concerto
