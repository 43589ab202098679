// `concerto train DATA|CONFIG`: data in, model and report out.
//
// Everything that can be refused is refused before training: configuration, paths, memory, disk, data. The model is
// written before the report, so a report tells of a model that is there.
#include <array>
#include <filesystem>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <unistd.h>

#include "concerto/base/error.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

#include "base/json_text.hpp"
#include "base/progress/long_step.hpp"
#include "cli/commands/access/access.hpp"
#include "cli/commands/commands.hpp"
#include "cli/commands/train/train_checks.hpp"
#include "cli/commands/train/train_run.hpp"
#include "cli/process/signals.hpp"
#include "cluster/checkpoint/snapshot_compatibility.hpp"
#include "cluster/rendezvous/job_store.hpp"
#include "comm/job_environment.hpp"
#include "config/parsing/gpu_name.hpp"
#include "config/paths.hpp"
#include "data/dataset.hpp"
#include "io/storage/directory_in_use.hpp"
#include "io/storage/replacing.hpp"
#include "io/storage/storage.hpp"
#include "load/fitted_settings.hpp"
#include "machine/engine.hpp"
#include "model/snapshot/earlier_runs.hpp"
#include "run/publication.hpp"

namespace concerto {
namespace {

/// Versions are written inside their directory, an unfinished run's epoch beside it.
void warn_of_no_place_beside(const std::string& model, const Log& log) {
  const std::filesystem::path partial = std::filesystem::absolute(partial_path(model));
  if (storage::is_remote(model) || !has_versions(model) || access(partial.parent_path().c_str(), W_OK) == 0) return;
  log.warn(fmt::format("after a stop or a worker failure, the last epoch could not be saved in {}; make {} writable",
                       partial.string(), partial.parent_path().string()));
}

void warn_of_what_stays_plain(const Config& config, const Log& log) {
  if (Dataset::is_prepared(config.data.train)) warn_of_unencrypted_files(config.data.train, log);
  if (has_versions(config.output.model)) warn_of_unencrypted_files(config.output.model, log);
  if (storage::is_folder(config.output.snapshots)) warn_of_unencrypted_files(config.output.snapshots, log);
}

bool has_unfinished_run(const std::string& checkpoints) try {
  const std::vector<SnapshotEntry> entries = list_snapshots(checkpoints);
  const auto newest = std::ranges::find(entries, false, &SnapshotEntry::is_set_aside);
  return newest != entries.end() && !is_of_finished_run(read_snapshot(newest->path));
} catch (const Error&) {
  return true;  // An older checkpoint may be intact.
}

void check_monitoring(const TrainArguments& arguments, const Config& config, const std::string& config_file,
                      bool is_rank, bool is_first) {
  arguments.metrics.check();
  if (is_rank && !arguments.metrics.listen.empty())
    throw Error(ErrorCode::kBadInput, "pass this option to concerto-launch, which serves the metrics of all workers",
                "--metrics-listen");
  if (arguments.page.empty() || !is_first) return;
  require_file_target(arguments.page, "--page");
  require_no_overlap({"--page", arguments.page},
                     inputs_of(config.data, {{"CONFIG", config_file},
                                             {"output.model", config.output.model},
                                             {"output.report", config.output.report},
                                             {"security.audit_log", config.security.audit_log}}));
  for (const std::string& other : {config.output.model, config.output.report}) {
    if (!other.empty() && is_same_path(arguments.page, other))
      throw Error(ErrorCode::kBadInput, "the model or the report is written to this path; choose another one",
                  "--page");
  }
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
  const bool joins = job && job->joins;
  const bool is_automatic = arguments.auto_resume && !arguments.resume && !config.output.snapshots.empty();
  if (!joins && (!job || job->rank == 0) && storage::find_displaced_directory(config.output.model))
    remove_stale_temporaries(config.output.model, console.log);
  const std::array uses = {storage::DirectoryInUse::lock_shared(config.output.model),
                           storage::DirectoryInUse::lock_shared(config.data.train),
                           storage::DirectoryInUse::lock_shared(config.model.warm_start)};
  if (!joins) drop_missing_warm_start(config, console.log);
  TrainingSetup setup(with_data_defaults(config));
  // What a rank that joins finds at the outputs is the work of its own run.
  const bool is_first = !job || (job->rank == 0 && !joins);
  if (is_first && !note.empty()) console.log.info(note);
  check_paths(config, config_file, is_first);
  check_monitoring(arguments, config, config_file, job.has_value(), is_first);
  if (is_first) require_key_to_follow(config.output.model, key);
  if (key && !config.output.versions.empty()) {
    throw Error(ErrorCode::kUnsupported,
                "the factor log would contain unencrypted factors; remove this setting if you use encryption at rest",
                "output.factor_log");
  }
  if (!joins && !config.model.warm_start.empty()) require_model(config.model.warm_start, "model.warm_start");
  if (is_first) check_snapshot_folder_use(config.output, arguments.resume || is_automatic);
  if (arguments.resume && !config.output.versions.empty()) {
    throw Error(ErrorCode::kUnsupported,
                "the factor log must cover a whole run; remove this setting if you pass --resume", "output.factor_log");
  }
  if (arguments.resume && is_first) setup.continue_from(settings_of_checkpoint(config.output.snapshots));
  if (!config.data.event_store.empty() && !config.output.keep_seen)
    throw Error(ErrorCode::kBadInput,
                "the model must store the events that it has learned; set output.keep_seen = true", "data.event_store");
  const bool may_resume =
      is_first && (arguments.resume || (is_automatic && has_unfinished_run(config.output.snapshots)));
  setup.pin_events(may_resume ? settings_of_checkpoint(config.output.snapshots) : StoredConfig());
  if (key && is_first) warn_of_what_stays_plain(config, console.log);
  if (job && parse_gpu_index(config.compute.backend) > 0) {
    throw Error(
        ErrorCode::kBadInput,
        R"(each worker of a job has its own GPU; use "cuda", and select the GPUs with CUDA_VISIBLE_DEVICES or concerto-launch --devices)",
        "compute.backend");
  }
  Engine engine(config.compute, console.log, job ? job->local_size : 1);
  if (job) setup.config.compute.threads = engine.pool().size();
  check_supported_settings(setup.config, setup.options, job.has_value(), engine);
  if (is_first) {
    warn_of_no_place_beside(config.output.model, console.log);
    remove_stale_temporaries(config.output.model, console.log);
    if (!config.output.report.empty()) remove_stale_temporaries(config.output.report, console.log);
  }
  TrainRun run{std::move(setup), engine,        signals, console, arguments.resume || is_automatic,
               is_automatic,     arguments.page};
  std::optional<StepLog> step_log;
  if (!job || job->local_rank == 0) step_log.emplace(console.log);
  if (job) return train_as_worker(run, *job);
  monitor::JobWatch watch(storage::normalize_path(config.output.model).filename().string(), "starting");
  std::optional<monitor::MetricsServer> server;
  if (!arguments.metrics.listen.empty()) server.emplace(arguments.metrics, console.log).serve(watch);
  if (server || !run.page.empty()) run.watch = &watch;
  return train_single_process(run);
}

}  // namespace concerto
