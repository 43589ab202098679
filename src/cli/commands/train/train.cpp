// `concerto train DATA|CONFIG`: data in, model and report out.
//
// Everything that can be refused is refused before training: configuration, paths, memory, disk, data. The model is
// written before the report, so a report tells of a model that is there.
#include <filesystem>
#include <optional>
#include <string>
#include <system_error>

#include <fmt/format.h>

#include "concerto/base/file.hpp"

#include "base/json.hpp"
#include "base/json_text.hpp"
#include "base/progress/long_step.hpp"
#include "cli/commands/access/access.hpp"
#include "cli/commands/commands.hpp"
#include "cli/output/progress.hpp"
#include "cli/output/report.hpp"
#include "cli/output/train_summary.hpp"
#include "cli/process/signals.hpp"
#include "cluster/rendezvous/job_store.hpp"
#include "cluster/run/progress_reporter.hpp"
#include "io/storage/storage.hpp"
#include "load/fitted_settings.hpp"
#include "load/value_meaning.hpp"
#include "model/metadata.hpp"
#include "monitor/job_page.hpp"
#include "run/resuming.hpp"
#include "run/run_checks.hpp"

namespace concerto {
namespace {

void warn_of_what_stays_plain(const Config& config, const Log& log) {
  if (Dataset::is_prepared(config.data.train)) warn_of_unencrypted_files(config.data.train, log);
  if (has_versions(config.output.model)) warn_of_unencrypted_files(config.output.model, log);
  if (storage::is_folder(config.output.snapshots)) warn_of_unencrypted_files(config.output.snapshots, log);
}

/// Writes `text` to `path`, or logs a warning. On failure, an earlier run's file is removed, so that it is not mistaken
/// for this run's.
void write_or_warn(const std::string& path, const char* what, const std::string& text,
                   const std::function<void()>& confirm, const Log& log) {
  try {
    StagedFile file(path);
    confirm();
    file.write(text);
    file.commit();
  } catch (const Error& error) {
    confirm();  // If the error came from `confirm`, this throws it again, so that no file is removed.
    std::error_code ignored;
    const bool is_stream = path.starts_with("/dev/std") || path.starts_with("/dev/fd/") || path.starts_with("/proc/");
    // Remove a link's target, not the link.
    const std::filesystem::path file = std::filesystem::canonical(path, ignored);
    const bool is_removed =
        !is_stream && std::filesystem::is_regular_file(file, ignored) && std::filesystem::remove(file, ignored);
    log.warn(fmt::format("{} was not written{}: {}", what, is_removed ? ", and the previous one was removed" : "",
                         error.what()));
  }
}

/// Returns the HTML page of the finished run. The learning curve is taken from the result, which also has the epochs
/// from before a resume.
std::string final_page_html(const ProgramRun& run) {
  const TrainResult& result = run.outcome.result;
  const Json config = Json::parse(config_to_json(run.recorded_config));
  const MetricValues popularity = run.outcome.baselines.popularity.value_or(MetricValues());
  const std::string facts = json_line({{"users", run.sizes.users},
                                       {"items", run.sizes.items},
                                       {"train", run.sizes.train_entries},
                                       {"test", run.sizes.test_entries},
                                       {"popularity", metrics_json(popularity.values)},
                                       {"model", config["model"]},
                                       {"solver", config["solver"]}});
  const auto page_of = [&](monitor::JobHistory history) {
    for (const EpochRecord& record : result.epochs) {
      if (record.loss || !record.test.empty() || !record.validation.empty()) history.record(make_epoch_point(record));
    }
    history.set_stage(result.was_stopped ? "stopped" : "done");
    return monitor::page_html(history, monitor::seconds_since_1970(), false, facts);
  };
  return run.watch != nullptr ? run.watch->with_history(page_of) : page_of({run.config.output.model, ""});
}

/// Connects a run to the console, the signals and the files of its reports.
void connect_outputs(ProgramRun& run, StopSignals& signals, Console& console) {
  run.observe = std::bind_front(show_progress, std::ref(console));
  run.leaves = std::bind_front(&StopSignals::leaves, &signals);
  run.cuts_short = std::bind_front(&StopSignals::cuts_short, &signals);
  run.announce_saving = [&console] { events::announce_saving(console.err); };
  run.write_reports = [&run](const std::function<void()>& confirm) {
    const std::string& report = run.config.output.report;
    if (!report.empty()) write_or_warn(report, "the report", to_json(run), confirm, run.log);
    if (!run.page.empty()) write_or_warn(run.page, "the page", final_page_html(run), confirm, run.log);
  };
  run.print_summary = [&run, &console] {
    console.begin_summary();
    print_summary(run, console);
  };
}

}  // namespace

std::string text_override(const std::string& key, const std::string& text) {
  const bool reads_as_toml = text.find_first_of("\"'[{ \t") == 0;
  return key + "=" + (reads_as_toml ? json_quote(text) : text);
}

int run_train(const TrainArguments& arguments, Console& console) {
  StopSignals signals(console.err);
  config::RunSettings settings = arguments.settings;
  SharedKey key;  // held for all that the run reads and writes
  settings.resumed_defaults = [&](const Config& given) -> std::string {
    const std::string& checkpoints = given.output.snapshots;
    if (checkpoints.empty() || (!arguments.resume && !arguments.auto_resume)) return {};
    key = AtRestKey::read(given.security.at_rest_key);
    const StoredConfig stored = settings_of_checkpoint(checkpoints);
    if (stored.empty() || (!arguments.resume && !has_unfinished_run(checkpoints))) return {};
    return stored->model.defaults;
  };
  auto [config, config_file, note] =
      config::load_run_config(settings, ConfigUse::kTraining, make_value_kind_detector(key));
  if (!key) key = AtRestKey::read(config.security.at_rest_key);
  const std::optional<JobEnvironment> job = job_of_this_process();
  RunRequest request{.publishes = true, .page = arguments.page};
  request.resumes_automatically = arguments.auto_resume && !arguments.resume && !config.output.snapshots.empty();
  request.resumes = arguments.resume || request.resumes_automatically;
  if (job) {
    request.is_worker = true;
    request.joins = job->joins;
    request.is_first = job->rank == 0 && !job->joins;  // What a worker that joins finds is the work of its own run.
    request.local_workers = job->local_size;
  }
  if (request.is_first && !note.empty()) console.log.info(note);
  arguments.metrics.check();
  if (job && !arguments.metrics.listen.empty())
    throw Error(ErrorCode::kBadInput, "pass this option to concerto-launch, which serves the metrics of all workers",
                "--metrics-listen");
  const auto locks = lock_directories(config, request, console.log);
  TrainingSetup setup = checked_setup(config, config_file, request, key, console.log);
  if (key && request.is_first) warn_of_what_stays_plain(config, console.log);
  Engine engine(config.compute, console.log, request.local_workers);
  ProgramRun run{{std::move(setup), request, engine, console.log, signals.token()}};
  connect_outputs(run, signals, console);
  std::optional<StepLog> step_log;
  if (!job || job->local_rank == 0) step_log.emplace(console.log);
  if (job) return train_as_worker(run, *job);
  monitor::JobWatch watch(storage::normalize_path(config.output.model).filename().string(), "starting");
  std::optional<monitor::MetricsServer> server;
  if (!arguments.metrics.listen.empty()) server.emplace(arguments.metrics, console.log).serve(watch);
  if (server || !run.page.empty()) run.watch = &watch;
  return train_in_one_process(run);
}

}  // namespace concerto
