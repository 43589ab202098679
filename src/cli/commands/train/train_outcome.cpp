// Logs the outcome of a training run, and writes its report and HTML page.
#include "cli/commands/train/train_outcome.hpp"

#include <algorithm>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/gpu/device_counters.hpp"
#include "base/json.hpp"
#include "cluster/run/progress_reporter.hpp"
#include "compute/backends.hpp"
#include "machine/machine.hpp"
#include "model/metadata.hpp"
#include "model/snapshot/earlier_runs.hpp"
#include "monitor/job_page.hpp"

namespace concerto {
namespace {

MachineFacts machine_facts(Engine& engine) {
  MachineFacts machine;
  machine.cpu = cpu_model();
  machine.threads = engine.pool().size();
  const auto sets = cpu_instruction_sets();
  machine.instruction_set = "scalar";
  if (engine.backend().name() == "cpu" && !sets.empty()) machine.instruction_set = sets.front();
  if (engine.backend().name() == "cuda") machine.instruction_set = "cuda";
  machine.memory_bytes = physical_memory_bytes();
  machine.backend = engine.backend().description();
  return machine;
}

std::string first_user(const IdMap& users) {
  const auto rows = users.row_order();
  const auto row = std::ranges::find_if(rows, [&](RowIndex one) { return users.is_used(one); });
  return row == rows.end() ? std::string() : users.text(*row);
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

/// Returns the HTML page of the finished run. The learning curve is taken from `result`, which also has the epochs from
/// before a resume.
std::string final_page_html(const TrainRun& run, const TrainResult& result, const TrainReport& report) {
  const Json config = Json::parse(report.config.json());
  const std::string facts = json_line({{"users", report.data.users},
                                       {"items", report.data.items},
                                       {"train", report.data.train_entries},
                                       {"test", report.data.test_entries},
                                       {"popularity", metrics_json(report.popularity.value_or(MetricValues()).values)},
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

std::string end_reason(const TrainResult& result) {
  if (result.was_stopped) return "stopped";
  return result.stopped_early ? "early" : "epochs";
}

}  // namespace

int exit_status(PublicationStatus fate) {
  constexpr int kNotGoodEnough = 3;
  if (fate == PublicationStatus::kRefused) return kNotGoodEnough;
  return fate == PublicationStatus::kPartial ? StopSignals::kStoppedStatus : 0;
}

void log_publication(const std::string& model, const Publication& publication, const Log& log,
                     const std::string& writers) {
  if (publication.status == PublicationStatus::kRefused) {
    log.warn(rejection_message(model, publication));
    return;
  }
  log.info(fmt::format("the model is written to {}{}", publication.model.string(), writers));
  if (publication.status == PublicationStatus::kPublished) {
    remove_partial(model, log);
  } else {
    log.warn(fmt::format("the run did not finish; {} is unchanged, and the last complete epoch is in {}", model,
                         publication.model.string()));
  }
}

AuditEvent publication_audit_event(const OutputConfig& output, const Publication& publication) {
  if (!should_write_model(publication.status, output))
    return {"model", "train", "no model was written to " + output.model};
  return {"model", "train", publication.model.string()};
}

DataFacts data_facts(const Dataset& train, const SharedHeldOut& test, const SharedHeldOut& validation,
                     const BuildCounts& counts) {
  return {train.lengths(Side::kUsers).rows,
          train.lengths(Side::kItems).rows,
          train.entries(),
          test.facts().entries(),
          validation.facts().entries(),
          counts.merged_duplicates,
          counts.below_min_value,
          counts.of_rare_items,
          0.0,
          first_user(train.users()),
          counts.above_max_value,
          counts.capped};
}

void complete_report(TrainRun& run, const TrainingOutcome& outcome, TrainReport& report) {
  const TrainResult& result = outcome.result;
  report.popularity = outcome.popularity;
  report.recent_popularity = outcome.recent_popularity;
  report.own_most_frequent = outcome.own_most_frequent;
  report.choices = run.choices;
  report.parts = outcome.parts;
  report.refit = outcome.refit;
  Config shown = run.recorded_config;  // The report is not encrypted, and a key command may contain a secret.
  if (shown.security.at_rest_key.starts_with("command:")) shown.security.at_rest_key = "command:...";
  report.config = StoredConfig(config_to_json(shown));
  report.machine = machine_facts(run.engine);
  report.data.mean = result.mean;
  report.epochs = result.epochs;
  report.kept_epoch = result.kept_epoch;
  report.loss = result.final_loss;
  report.ended = end_reason(result);
  report.converged = result.converged;
  report.test = result.final_test;
  report.validation = result.final_validation;
  report.total_seconds = seconds_since_process_start();
  report.peak_rss_bytes = peak_resident_bytes();
  report.device_bytes = run.engine.backend().peak_device_bytes();
  if (report.device_bytes > 0) report.device_counts.assign(device_counts().begin(), device_counts().end());
}

void write_reports(TrainRun& run, const TrainResult& result, const TrainReport& report,
                   const std::function<void()>& confirm) {
  const OutputConfig& output = run.config.output;
  const Log& log = run.console.log;
  if (!output.report.empty()) write_or_warn(output.report, "the report", to_json(report), confirm, log);
  if (!run.page.empty()) write_or_warn(run.page, "the page", final_page_html(run, result, report), confirm, log);
  if (output.snapshots.empty() || result.was_stopped) return;
  try {
    mark_run_as_finished(output.snapshots);
  } catch (const Error& error) {
    log.warn(fmt::format("cannot note that the run has finished, so --auto-resume would resume it: {}", error.what()));
  }
}

}  // namespace concerto
