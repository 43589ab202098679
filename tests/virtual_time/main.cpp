// concerto-levels compares the consistency levels in virtual time, and prints a tab-separated table.
#include <algorithm>
#include <cstdio>
#include <exception>
#include <string>
#include <vector>

#include <CLI/CLI.hpp>
#include <fmt/format.h>

#include "base/thread_pool.hpp"
#include "config/train_options.hpp"
#include "load/fitted_settings.hpp"
#include "load/training_data.hpp"
#include "virtual_time/job.hpp"

namespace concerto::virtual_time {
namespace {

std::vector<Scenario> all_scenarios() {
  return {{.name = "equal"},
          {.name = "slow", .slowness = 3.0},
          {.name = "jitter", .disturbed = 0.2, .speed = 0.2},
          {.name = "pauses", .disturbed = 0.07, .period = 2.0, .speed = 0.0},
          {.name = "many-pauses", .period = 2.0, .speed = 0.0, .cycle = 5},
          {.name = "link", .sending = 1.0, .delay = 0.02},
          {.name = "thin", .sending = 4.0, .delay = 0.02},
          {.name = "far", .delay = 0.5}};
}

std::vector<Method> all_methods() {
  return {{"bounded", "bounded"},
          {"eventual", "eventual"},
          {"auto", "eventual", "int16", true},
          {"leases", "strong", "int16", true},
          {"strong-int8", "strong", "int8"},
          {"bounded-int8", "bounded", "int8"},
          {"eventual-int8", "eventual", "int8"},
          {"auto-int8", "eventual", "int8", true}};
}

struct Arguments {
  std::string file;
  std::string model = "als";
  Rank workers = 4;
  std::uint64_t seeds = 3;
  std::uint64_t first_seed = 1;
  std::vector<std::string> scenarios{"equal", "slow", "jitter", "pauses"};
  std::vector<std::string> methods{"eventual", "auto"};
  bool profiles = false;
};

template <class Named>
std::vector<std::string> names_of(const std::vector<Named>& all) {
  std::vector<std::string> names(all.size());
  std::ranges::transform(all, names.begin(), &Named::name);
  return names;
}

template <class Named>
Named named(const std::vector<Named>& all, const std::string& name) {
  return *std::ranges::find(all, name, &Named::name);
}

Config config_of(const Arguments& arguments) {
  const bool is_sgd = arguments.model == "sgd";
  return make_config(
      {{"data.train", arguments.file},
       {"model.objective", std::string(is_sgd ? "explicit" : "implicit")},
       is_sgd ? Settings::value_type{"solver.kind", std::string("sgd")}
              : Settings::value_type{"model.loss", std::string(arguments.model == "als" ? "squared" : "softmax")}});
}

void compare_with_strong(const JobSetup& baseline, const Arguments& arguments, CostMeter& meter) {
  const JobOutcome strong = run_job(baseline, meter);
  const double target = 1.001 * strong.curve.back().loss;
  for (const std::string& name : arguments.methods) {
    JobSetup setup = baseline;
    setup.method = named(all_methods(), name);
    const JobOutcome job = run_job(setup, meter);
    fmt::print("{}\t{}\t{}\t{:.3f}\t{:.3f}\t{:.5f}\t{:.0f}\t{:.0f}\t{}\n", setup.scenario.name, name,
               setup.options.seed, job.seconds_until(target) / strong.seconds_until(target),
               job.curve.back().seconds / strong.curve.back().seconds, job.curve.back().loss / strong.curve.back().loss,
               job.epochs, strong.epochs, job.moves);
    (void)std::fflush(stdout);
  }
}

void run(const Arguments& arguments) {
  ThreadPool pool(1);
  const Config given = config_of(arguments);
  const LoadedData data = load_data(given.data, reading_rules(given), {}, pool, Log());
  const Config config = fit_settings(given, data.train);
  CostMeter meter;
  JobSetup setup{data.train, config, train_options(config), arguments.workers,
                 arguments.model == "als" && !arguments.profiles};
  setup.options.threads = 1;
  JobSetup trial = setup;
  trial.options.epochs = 4;
  trial.epoch_price = 100.0 * static_cast<double>(data.train.entries());
  setup.epoch_price = run_job(trial, meter).epoch_price;
  fmt::print("scenario\tmethod\tseed\tto_loss\tto_end\tloss\tepochs\tepochs_of_strong\tmoves\n");
  for (const std::string& name : arguments.scenarios) {
    setup.scenario = named(all_scenarios(), name);
    for (std::uint64_t k = 0; k < arguments.seeds; ++k) {
      setup.options.seed = arguments.first_seed + k;
      compare_with_strong(setup, arguments, meter);
    }
  }
  for (std::size_t k = 0; arguments.profiles && k < kPrices.size(); ++k) {
    const CostMeter::Total& total = meter.totals()[k];
    if (total.units == 0.0) continue;
    fmt::print(stderr, "{}: {:.1f} ns, charged as {}\n", kPrices[k].unit, total.nanoseconds / total.units,
               kPrices[k].nanoseconds);
  }
}

}  // namespace
}  // namespace concerto::virtual_time

int main(int argc, char** argv) try {
  using namespace concerto::virtual_time;
  Arguments arguments;
  CLI::App app("Trains with default settings in virtual time. Times and losses are relative to strong.");
  app.option_defaults()->always_capture_default()->delimiter(',');
  app.add_option("file", arguments.file, "The interactions")->required()->delimiter('\0');
  app.add_option("--model", arguments.model, "Implicit ALS, softmax, or SGD on ratings")
      ->check(CLI::IsMember({"als", "softmax", "sgd"}));
  app.add_option("--workers", arguments.workers, "The number of workers")->check(CLI::Range(2, 64));
  app.add_option("--seeds", arguments.seeds, "The number of runs of each method in each scenario");
  app.add_option("--first-seed", arguments.first_seed, "The seed of the first run");
  app.add_option("--scenarios", arguments.scenarios)->check(CLI::IsMember(names_of(all_scenarios())));
  app.add_option("--methods", arguments.methods)->check(CLI::IsMember(names_of(all_methods())));
  app.add_flag("--profile", arguments.profiles, "Also print what the work has cost on this machine");
  CLI11_PARSE(app, argc, argv);
  run(arguments);
  return 0;
} catch (const std::exception& error) {
  (void)std::fprintf(stderr, "error: %s\n", error.what());
  return 1;
}
