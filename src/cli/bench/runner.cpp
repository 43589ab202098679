// Runs as processes: their settings, folders, ends; and one judge for all that have the same data.
#include "cli/bench/runner.hpp"

#include <algorithm>
#include <array>
#include <cmath>
#include <ctime>
#include <optional>
#include <system_error>
#include <utility>

#include <fmt/format.h>
#include <unistd.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/config/config.hpp"

#include "cli/bench/child.hpp"
#include "cli/bench/judge.hpp"
#include "cli/bench/page.hpp"
#include "cli/bench/slow_network.hpp"
#include "config/paths.hpp"
#include "data/dataset.hpp"
#include "io/storage/storage.hpp"
#include "load/fitted_settings.hpp"
#include "machine/machine.hpp"
#include "machine/memory.hpp"
#include "model/losses.hpp"
#include "train/solvers/support.hpp"

namespace concerto::bench {
namespace {

namespace fs = std::filesystem;

constexpr double kTrialPace = 2.5;
constexpr std::size_t kMostWords = 600;  // of a log, as why a run failed

std::string utc_now() {
  const std::time_t now = std::time(nullptr);
  std::tm parts{};
  gmtime_r(&now, &parts);
  std::array<char, sizeof "2026-12-01T05:00:00Z"> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "%Y-%m-%dT%H:%M:%SZ", &parts)};
}

void append(std::vector<std::string>& all, const std::vector<std::string>& more) {
  all.insert(all.end(), more.begin(), more.end());
}

/// How tables name the data: by the folder they are in, or the file.
std::string data_name(const Config& config) {
  const fs::path path = fs::path(config.data.train).lexically_normal();
  if (path.has_filename() && Dataset::is_prepared(path)) return path.filename().string();
  const std::string folder = path.parent_path().filename().string();
  return folder.empty() ? path.stem().string() : folder;
}

bool is_encrypted(const std::vector<Config>& levels) {
  return std::ranges::all_of(levels, [](const Config& config) {
    return config.cluster.collectives == "channel" && !config.security.plain_channel;
  });
}

/// The settings that determine the data, the objective and the metrics. The default weights depend on the solver.
std::string judged_by(const Config& config) {
  Config part;
  part.data = config.data;
  part.model = config.model;
  part.solver.kind = config.solver.kind;
  part.solver.inner = std::ranges::count(config.unnamed, "solver.inner") > 0 ? "pcg" : config.solver.inner;
  part.evaluate = config.evaluate;
  return config_to_json(part);
}

/// Whether all levels minimize the same squared loss of implicit feedback, and the logged factors determine its value.
bool have_comparable_losses(const std::vector<Config>& levels) {
  return std::ranges::all_of(levels, [&](const Config& one) {
    return has_plain_implicit_loss(one) && judged_by(one) == judged_by(levels.front());
  });
}

/// Ranks log their initial blocks right before their first step, and a curve's time counts from the last to do so.
bool have_all_begun(const fs::path& versions, std::uint32_t ranks) {
  std::uint32_t begun = 0;
  std::error_code error;
  for (fs::directory_iterator file(versions, error), end; !error && file != end; file.increment(error)) {
    if (file->file_size(error) > 0 && !error) ++begun;
  }
  return begun >= ranks;
}

bool asks_for_pace(const SweepCase& of) {
  return of.epoch_seconds > 0.0 || (of.network && of.network->compute_to_bytes > 0.0);
}

/// Whether the case's own runs cannot tell its pace, which is that of ranks that nothing slows down.
bool needs_calm_trial(const CaseRecord& record) {
  return !record.straggler_phases.empty() || record.pause_seconds > 0.0 ||
         (record.of.epoch_seconds > 0.0 && record.stragglers);
}

}  // namespace

class Runner::Impl {
 public:
  Impl(Sweep sweep, RunnerOptions options, const Log& log)
      : sweep_(std::move(sweep)),
        options_(std::move(options)),
        log_(log),
        out_(fs::absolute(options_.out)),
        program_(own_program()),
        launcher_(find_launcher()) {
    require_place();
    results_.name = sweep_.name;
    results_.about = sweep_.about;
    results_.command = options_.command;
    results_.cpu = cpu_model();
    results_.threads = static_cast<unsigned>(sysconf(_SC_NPROCESSORS_ONLN));
    results_.memory_bytes = physical_memory_bytes();
    results_.repeats = sweep_.repeats;
    results_.target_within = sweep_.target_within;
    for (const SweepCase& of : sweep_.cases) add_case(of);
  }

  void run(const std::stop_token& stop) {
    if (sweep_.generate) generate(*sweep_.generate, stop);
    create(out_ / "runs");
    results_.begun = utc_now();
    results_.commit = commit(stop);
    write_results();
    for (std::size_t at = 0; at < results_.cases.size(); ++at) {
      CaseRecord& record = results_.cases[at];
      log_.info(fmt::format("case {}: {}", record.of.name, record.of.title));
      if (asks_for_pace(record.of) && !find_pace(at, stop)) return;
      const bool follows_pace = !needs_calm_trial(record);
      const std::vector<PlannedRun> planned = plan(record.of, sweep_.repeats);
      const std::size_t baseline = planned.front().level;
      for (const PlannedRun& one : planned) {
        // Anew for each repeat: the CPU time of a step changes with what else the processors do.
        const std::vector<RunRecord>& before = record.levels[baseline].runs;
        if (follows_pace && one.level == baseline && !before.empty()) follow_pace(at, before.back().facts);
        if (!make_run(at, one, stop)) return;
      }
      for (const PlannedRun& one : void_runs(record)) {
        if (!make_run(at, one, stop)) return;
      }
    }
  }

  [[nodiscard]] const Results& results() const noexcept { return results_; }

 private:
  /// Nothing of others' is overwritten.
  void require_place() const {
    storage::require_local(options_.out, "a benchmark cannot keep its results", "pass a local directory as --out");
    std::error_code error;
    if (!fs::exists(out_, error)) return require_output_parent(out_, "--out");
    if (!fs::is_directory(out_, error)) {
      throw Error(ErrorCode::kBadInput, fmt::format("{} is not a directory", options_.out.string()), "--out");
    }
    if (fs::is_empty(out_, error)) return;
    std::optional<std::string> other;
    if (fs::exists(out_ / "results.json", error)) other = sweep_of(read_file(out_ / "results.json"));
    throw Error(
        ErrorCode::kBadInput,
        fmt::format("{} {}; choose another directory or empty this one", options_.out.string(),
                    other ? fmt::format("already contains results of the benchmark {}", *other) : "is not empty"),
        "--out");
  }

  static void create(const fs::path& folder) {
    std::error_code error;
    fs::create_directories(folder, error);
    if (error) throw Error(ErrorCode::kIo, "cannot create the directory: " + error.message(), folder.string());
  }

  void generate(SynthOptions options, const std::stop_token& stop) const {
    options.is_implicit = configs_.front().front().model.objective == "implicit";
    require_memory(synth_bytes(options), {}, "generating the data", "lower users, items or rank in [generate]");
    create(out_);
    ThreadPool pool(0);
    synthesize(options, out_ / "generated", pool, [&](std::uint64_t, std::uint64_t) {
      if (stop.stop_requested()) throw Error(ErrorCode::kCancelled, "stopped while generating data", "concerto bench");
    });
  }

  /// What is large of a run, once it has been judged.
  static void drop_factors(const fs::path& folder) {
    std::error_code ignored;
    fs::remove_all(folder / "model", ignored);
    fs::remove_all(folder / "versions", ignored);
  }

  /// All but what each run has of its own.
  [[nodiscard]] std::vector<std::string> common_settings(const SweepCase& of, const SweepLevel& level) const {
    std::vector<std::string> all;
    if (const std::string data = out_ / "generated"; sweep_.generate)
      all = {"data.train=" + data + "/train.txt", "data.test=" + data + "/test.txt"};
    if (asks_for_pace(of)) all.push_back(fmt::format("emulation.pace={}", kTrialPace));
    append(all, sweep_.settings);
    append(all, of.settings);
    append(all, level.settings);
    append(all, options_.overrides);
    all.emplace_back("evaluate.every=0");  // measured afterwards, of all levels alike
    return all;
  }

  void check_overrides(const SweepCase& of) const {
    for (const std::string& setting : options_.overrides) {
      if (!is_decided_by_runner(setting, of.network.has_value())) continue;
      throw Error(ErrorCode::kBadInput,
                  fmt::format("this key cannot be overridden, because `concerto bench` sets it for case {}", of.name),
                  "--set " + setting);
    }
  }

  [[nodiscard]] Config read_config(const SweepCase& of, const SweepLevel& level) const {
    std::vector<std::string> settings = common_settings(of, level);
    settings.push_back("output.model=" + (out_ / "model").string());
    settings.push_back("output.factor_log=" + (out_ / "versions").string());
    try {
      Config config = load_config(sweep_.train, settings);
      if (!sweep_.generate) require_data(config.data.train, "data.train");
      if (!sweep_.generate && !config.data.test.empty()) require_data(config.data.test, "data.test");
      if (!config.output.snapshots.empty()) {
        throw Error(ErrorCode::kBadInput,
                    "all runs of the benchmark would share this checkpoint directory; remove the key",
                    "output.checkpoints");
      }
      if (config.cluster.store != "embedded") {
        throw Error(ErrorCode::kUnsupported, "a benchmark supports only the launcher's embedded store; remove the key",
                    "cluster.store");
      }
      // Emulated machines use the transport that real ones would use.
      if (config.cluster.collectives == "auto" && (of.network || config.emulation.pace > 0))
        config.cluster.collectives = "channel";
      if (of.network && config.cluster.collectives != "channel") {
        throw Error(
            ErrorCode::kBadInput,
            "an emulated network requires cluster.collectives = \"channel\", because other connections bypass it",
            "cluster.collectives");
      }
      return config;
    } catch (const Error& error) {
      throw Error(error.code(), error.message(),
                  fmt::format("{}: case {}, level {}{}{}", options_.sweep_file, of.name, level.name,
                              error.where().empty() ? "" : ": ", error.where()),
                  error.cause());
    }
  }

  void add_case(const SweepCase& of) {
    check_overrides(of);
    std::vector<Config> configs;
    CaseRecord record;
    record.of = of;
    for (const SweepLevel& level : of.levels) {
      const Config& config = configs.emplace_back(read_config(of, level));
      LevelRecord& one = record.levels.emplace_back();
      one.level = level;
      one.replication = config.replication;
      one.consistency = config.replication.level;
      if (config.replication.level == "bounded") one.max_lag = config.replication.max_lag;
      if (level.name == of.baseline) describe(config, record);
    }
    if (have_comparable_losses(configs)) {
      record.metric = kTrainingLoss;
      record.smaller_is_better = true;
    }
    for (std::size_t k = 0; k < configs.size() && record.metric != kTrainingLoss; ++k) {
      // Prepared data may include a test set. The judge rejects data that does not.
      if (configs[k].data.test.empty() && !configs[k].data.splits_test()) judge_for(configs[k], record, {});
      if (metric_of(configs[k]).name == record.metric) continue;
      throw Error(ErrorCode::kBadInput, "the first metric in evaluate.metrics must be the same as the baseline's",
                  fmt::format("{}: case {}, level {}", options_.sweep_file, of.name, of.levels[k].name));
    }
    record.encrypted = is_encrypted(configs);
    results_.cases.push_back(std::move(record));
    configs_.push_back(std::move(configs));
  }

  static void describe(const Config& baseline, CaseRecord& record) {
    const Metric metric = metric_of(baseline);
    record.data = data_name(baseline);
    record.metric = metric.name;
    record.smaller_is_better = !metric.higher_is_better();
    record.is_timed_to_end = loss_named(baseline.model.loss).is_annealed;
    record.solver = solver_named(baseline.model.loss, baseline.solver.kind).name;
    record.epochs = baseline.solver.epochs;
    record.pace = baseline.emulation.pace;
    record.straggler_phases = baseline.emulation.phases;
    record.pause_seconds = baseline.emulation.pause_seconds;
    record.pause_share = baseline.emulation.pause_share;
    if (const EmulationConfig& slow = baseline.emulation; slow.slow_ranks > 0) {
      record.stragglers = Stragglers{slow.slow_ranks, slow.slow_factor, slow.slow_share};
    }
  }

  /// Of the repository that this program lies in.
  [[nodiscard]] std::optional<std::string> commit(const std::stop_token& stop) const {
    constexpr std::size_t kHashBytes = 40;
    const fs::path file = out_ / "commit";
    const std::vector<std::string> ask = {"/usr/bin/env", "git", "-C", program_.parent_path().string(),
                                          "rev-parse",    "HEAD"};
    std::string text;
    if (run_child(ask, file, stop) == 0) text = read_file(file).substr(0, kHashBytes);
    fs::remove(file);
    const bool is_hash = text.size() == kHashBytes && text.find_first_not_of("0123456789abcdef") == std::string::npos;
    return is_hash ? std::optional(text) : std::nullopt;
  }

  /// Everything that is written for readers, each time whole.
  void write_results() const {
    const std::string json = to_json(results_);
    write_file(out_ / "results.json", json);
    write_file(out_ / "index.html", page_of(json));
  }

  /// By a run of the baseline before all others. False where a stop was requested.
  bool find_pace(std::size_t at, const std::stop_token& stop) {
    const CaseRecord& record = results_.cases[at];
    const fs::path folder = out_ / "runs" / record.of.name / "pace";
    create(folder);
    set_pace(at, record.of.epoch_seconds > 0.0 ? std::max(record.pace, kTrialPace) : kTrialPace);
    std::vector<std::string> calm;
    if (needs_calm_trial(record))
      calm = {"emulation.phases=[]", "emulation.slow_ranks=0", "emulation.slow_factor=1", "emulation.slow_share=1",
              "emulation.pause_seconds=0"};
    const int status = start_and_await(at, plan(record.of, 1).front(), folder, stop, calm);
    if (stop.stop_requested()) return false;
    if (status == 0) {
      follow_pace(at, facts_of(read_file(folder / "report.json"), record.metric));
    } else {
      log_.warn(fmt::format("{}: the run that calibrates the pace failed; see {}", record.of.name, folder.string()));
    }
    drop_factors(folder);
    return true;
  }

  /// The pace at which a run of the baseline would have computed as long as the case says.
  void follow_pace(std::size_t at, const RunFacts& baseline) {
    const CaseRecord& record = results_.cases[at];
    const std::optional<double> correction = pace_correction(baseline, record.of);
    if (!correction) return;
    const double pace = std::round(100.0 * record.pace * *correction) / 100.0;
    log_.info(fmt::format("{}: each step is paced to {} times its CPU time", record.of.name, pace));
    if (pace < 1.0) log_.warn("this machine is too slow for a pace below 1; using a pace of 1");
    set_pace(at, std::max(1.0, pace));
  }

  void set_pace(std::size_t at, double pace) {
    results_.cases[at].pace = pace;
    for (Config& config : configs_[at]) config.emulation.pace = pace;
  }

  /// False where a stop was requested.
  bool make_run(std::size_t at, const PlannedRun& planned, const std::stop_token& stop) {
    if (stop.stop_requested()) return false;
    CaseRecord& record = results_.cases[at];
    LevelRecord& level = record.levels[planned.level];
    fs::path folder = out_ / "runs" / record.of.name / fmt::format("{}-{}", level.level.name, planned.repeat);
    if (fs::exists(folder)) folder += "-again";
    create(folder);
    std::optional<RunRecord> run = finished_run(at, planned, folder, stop);
    drop_factors(folder);
    if (!run) return false;
    // The default number of epochs depends on the data and on convergence.
    if (level.level.name == record.of.baseline && run->facts.epochs > 0) record.epochs = run->facts.epochs;
    level.runs.push_back(std::move(*run));
    conclude(record, sweep_.target_within);
    write_results();
    say(record, level);
    return true;
  }

  /// Nothing where a stop was requested.
  std::optional<RunRecord> finished_run(std::size_t at, const PlannedRun& planned, const fs::path& folder,
                                        const std::stop_token& stop) {
    RunRecord run;
    run.repeat = planned.repeat;
    try {
      const int status = start_and_await(at, planned, folder, stop);
      if (stop.stop_requested()) return std::nullopt;
      if (status == 0) {
        judge_run(at, planned, folder, stop, run);
      } else {
        run.ended = Ended::kFailed;
        run.why = fmt::format("exit status {}: {}", status, last_words(read_file(folder / "run.log"), kMostWords));
      }
    } catch (const Error& error) {
      if (error.code() == ErrorCode::kCancelled) return std::nullopt;
      run.ended = Ended::kFailed;
      run.why = error.what();
    }
    return run;
  }

  int start_and_await(std::size_t at, const PlannedRun& planned, const fs::path& folder, const std::stop_token& stop,
                      const std::vector<std::string>& more_settings = {}) {
    const SweepCase& of = results_.cases[at].of;
    const Config& config = configs_[at][planned.level];
    std::vector<std::string> settings = common_settings(of, of.levels[planned.level]);
    settings.push_back("output.model=" + (folder / "model").string());
    settings.push_back("output.report=" + (folder / "report.json").string());
    settings.push_back("output.factor_log=" + (folder / "versions").string());
    // Repeats differ, and all levels of a repeat have the same slow periods.
    settings.push_back(fmt::format("emulation.seed={}", config.emulation.seed + planned.repeat));
    settings.push_back(fmt::format("emulation.pace={}", config.emulation.pace));
    settings.push_back("cluster.collectives=" + config.cluster.collectives);
    append(settings, more_settings);
    std::optional<SlowNetwork> network;
    if (of.network) {
      network.emplace(*of.network, of.ranks, planned.repeat,
                      [&] { return have_all_begun(folder / "versions", of.ranks); });
      append(settings, network->settings());
    }
    std::vector<std::string> command = {launcher_.string(), "--nproc-per-node", std::to_string(of.ranks)};
    append(command, {"--max-restarts", "0"});  // a run that has lost a rank measures something else
    // Ranks that wait for their pace leave processors to others.
    if (config.emulation.pace > 0.0) append(command, {"--bind", "none"});
    append(command, {"--", program_.string(), "train", sweep_.train});
    for (const std::string& setting : settings) append(command, {"--set", setting});
    return run_child(command, folder / "run.log", stop);
  }

  void judge_run(std::size_t at, const PlannedRun& planned, const fs::path& folder, const std::stop_token& stop,
                 RunRecord& run) {
    const CaseRecord& record = results_.cases[at];
    run.facts = facts_of(read_file(folder / "report.json"), record.metric);
    run.why = pacing_problem(run.facts.pacing_errors);
    if (!run.why.empty()) {
      run.ended = Ended::kVoid;
      return;
    }
    run.curve = judge_for(configs_[at][planned.level], record, stop)
                    .curve(folder / "versions", folder / "model", target_for(record, planned, run));
  }

  const Judge& judge_for(const Config& config, const CaseRecord& record, const std::stop_token& stop) {
    if (std::string key = record.metric + judged_by(config); judge_ == nullptr || key != judge_key_) {
      judge_.reset();  // its memory first
      judge_ = std::make_unique<Judge>(config, record.metric == kTrainingLoss, log_, stop);
      judge_key_ = std::move(key);
    }
    return *judge_;
  }

  /// Of the baseline's run in the same repeat, or else the latest that there is.
  [[nodiscard]] std::optional<double> target_for(const CaseRecord& record, const PlannedRun& planned,
                                                 const RunRecord& run) const {
    std::optional<double> final_metric;
    for (const LevelRecord& level : record.levels) {
      if (level.level.name != record.of.baseline) continue;
      for (const RunRecord& one : level.runs) {
        if (one.ended == Ended::kDone) final_metric = one.facts.final_metric;
      }
      if (const RunRecord* same = run_of(level, planned.repeat)) final_metric = same->facts.final_metric;
    }
    if (record.levels[planned.level].level.name == record.of.baseline) final_metric = run.facts.final_metric;
    if (!final_metric || record.is_timed_to_end) return std::nullopt;
    return target_of(*final_metric, sweep_.target_within, record.smaller_is_better);
  }

  void say(const CaseRecord& record, const LevelRecord& level) {
    const RunRecord& run = level.runs.back();
    const std::string what =
        fmt::format("{} / {}, repeat {} of {}: ", record.of.name, level.level.name, run.repeat + 1, sweep_.repeats);
    if (run.ended == Ended::kFailed) return log_.warn(what + "failed: " + run.why);
    if (run.ended == Ended::kVoid) return log_.warn(what + "void: " + run.why);
    std::string line = fmt::format("{}{:.2f} s, {} {:.{}g}", what, run.facts.seconds, record.metric,
                                   run.facts.final_metric, record.metric == kTrainingLoss ? 7 : 5);
    if (run.time_to_target) line += fmt::format(", reached the target after {:.2f} s", *run.time_to_target);
    if (run.ratio && level.level.name != record.of.baseline) {
      line += fmt::format(", {:.3f} of {}'s time", *run.ratio, record.of.baseline);
    }
    log_.info(line);
  }

  Sweep sweep_;
  RunnerOptions options_;
  const Log& log_;
  fs::path out_;
  fs::path program_;
  fs::path launcher_;
  Results results_;
  std::vector<std::vector<Config>> configs_;  ///< by case and level
  std::unique_ptr<Judge> judge_;
  std::string judge_key_;
};

Runner::Runner(Sweep sweep, RunnerOptions options, const Log& log)
    : impl_(std::make_unique<Impl>(std::move(sweep), std::move(options), log)) {}
Runner::~Runner() = default;

void Runner::run(const std::stop_token& stop) {
  impl_->run(stop);
}

const Results& Runner::results() const noexcept {
  return impl_->results();
}

}  // namespace concerto::bench
