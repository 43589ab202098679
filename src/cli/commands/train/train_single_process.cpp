// Runs `concerto train` in a single process. Adds progress output, signal handling, checkpoints, the audit log and the
// report to the training pipeline.
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "cli/commands/train/train_checks.hpp"
#include "cli/commands/train/train_outcome.hpp"
#include "cli/commands/train/train_run.hpp"
#include "cli/output/progress.hpp"
#include "cli/output/train_summary.hpp"
#include "cluster/checkpoint/run_snapshots.hpp"
#include "cluster/run/progress_reporter.hpp"
#include "io/storage/requests.hpp"
#include "run/disk_space.hpp"
#include "run/evaluation/evaluation.hpp"
#include "run/local_training.hpp"

namespace concerto {
namespace {

/// Records the progress of the run in its `JobHistory`, which feeds the metrics endpoint and the HTML page.
class LocalProgress {
 public:
  /// Call this when training begins. `snapshots` may be null. `watch` and `snapshots` must outlive this object.
  LocalProgress(monitor::JobWatch& watch, std::uint32_t epochs, std::uint64_t interactions,
                const RunSnapshots* snapshots)
      : watch_(watch), snapshots_(snapshots), meter_(epochs, interactions) {
    watch.with_history([](monitor::JobHistory& history) { history.set_stage("training"); });
    report();
    thread_ = std::jthread([this](const std::stop_token& stop) {
      meter_.report_until(stop, std::chrono::milliseconds(100), [this] { report(); });
    });
  }
  ~LocalProgress() {
    thread_ = {};
    report();
  }
  LocalProgress(const LocalProgress&) = delete;
  LocalProgress& operator=(const LocalProgress&) = delete;

  void record_epoch(const EpochRecord& record) {
    meter_.record_step(record.seconds + record.eval_seconds);
    meter_.record_epoch(make_epoch_point(record), record.last_epoch);
  }

 private:
  void report() noexcept {
    try {
      monitor::WorkerProgress progress = meter_.take_report();
      add_process_facts(progress, snapshots_, began_);
      watch_.with_history([&](monitor::JobHistory& history) { history.record(std::move(progress)); });
    } catch (const std::exception&) {  // A failed update, such as from a lack of memory, must not end training.
      return;
    }
  }

  monitor::JobWatch& watch_;
  const RunSnapshots* snapshots_;
  monitor::WorkerMeter meter_;
  double began_ = monitor::seconds_since_1970();
  std::jthread thread_;
};

constexpr const char* kStopSavesLastEpoch = "the last complete epoch will be saved";
constexpr const char* kStopKeepsFirstModel = "the model from before the refit is kept";

/// Returns an observer that shows progress. Once an epoch is complete, it passes `leaves` to the signal handler, as the
/// message that says what a stop would save.
TrainObserver progress_observer(TrainRun& run, std::uint32_t epochs, EntryIndex entries, const char* leaves) {
  const auto progress = std::make_shared<Progress>(run.console, epochs, entries);
  TrainObserver shown = progress->observer();
  shown.on_epoch = [&signals = run.signals, progress, show = shown.on_epoch, leaves](const EpochRecord& record) {
    signals.leaves(leaves);
    show(record);
  };
  return shown;
}

}  // namespace

int train_single_process(TrainRun& run) {
  const Log& log = run.console.log;
  const Config& config = run.config;
  const std::stop_token stop = run.signals.token();
  run.signals.cuts_short("stopped while loading data; nothing was saved");
  LoadedData loaded = load_data(config.data, run.rules, run.budget(), run.engine.pool(), log, stop);
  run.signals.cuts_short(nullptr);
  require_test_set_for_baseline(config, loaded.test.is_there());
  if (run.resumes_automatically) prepare_auto_resume(run, loaded.train, loaded.validation);
  TrainReport report;
  report.load_seconds = run.elapsed_seconds();
  report.data = data_facts(loaded.train, loaded.test, loaded.validation, loaded.counts);
  std::optional<AuditLog> audit_log;
  std::optional<RunSnapshots> snapshots;
  std::optional<LocalProgress> progress;
  const auto enter_stage = [&](const char* stage) {
    progress.reset();
    if (run.watch != nullptr)
      run.watch->with_history([stage](monitor::JobHistory& history) { history.set_stage(stage); });
  };

  TrainingHooks hooks;
  hooks.begin = [&](const LoadedData& data, const HeldOut* validation, const TrainOptions& options,
                    bool is_refit) -> EpochControl {
    require_disk_space(predict_model_size(data.train, options, config), disk_of_model(config.output.model), log);
    EpochControl control;
    control.observer = progress_observer(run, options.epochs, data.train.entries(),
                                         is_refit ? kStopKeepsFirstModel : kStopSavesLastEpoch);
    if (is_refit) return control;
    if (report.data.test_entries == 0 && validation == nullptr) {
      log.info(
          "the model will not be evaluated without a test set; to hold one out, pass --split 0.1 or set "
          "data.split.test");
    }
    if (const std::string& path = config.security.audit_log; !path.empty()) {
      audit_log.emplace(path, "train", fmt::format("training {} on {}", config.output.model, config.data.train), log);
    }
    Continuity& continuity = control.continuity;
    if (!config.output.snapshots.empty()) {
      const AuditSink audit = audit_log ? std::bind_front(&AuditLog::add, &*audit_log) : AuditSink();
      continuity.taker =
          &snapshots.emplace(config, run.options, data.train, run.resumes, run.engine.pool(), log, 0, audit);
      snapshots->replace_earlier_run(run.spared_checkpoint);
      snapshots->set_lineage(run.lineage);
      continuity.from = snapshots->begin_alone(validation);
      if (continuity.from) run.signals.leaves(kStopSavesLastEpoch);
    }
    if (run.watch != nullptr) {
      progress.emplace(*run.watch, options.epochs, data.train.entries(), snapshots ? &*snapshots : nullptr);
      control.observer.on_epoch = [&progress, show = control.observer.on_epoch](const EpochRecord& record) {
        progress->record_epoch(record);
        show(record);
      };
    }
    return control;
  };
  hooks.reload = [&] {
    enter_stage("refitting");
    const storage::ExtendedRetryScope patience;
    if (snapshots) log.info("the refit writes no checkpoints; --resume restarts it from the beginning");
    run.signals.leaves(kStopKeepsFirstModel);
    // The first load has logged the same warnings.
    const Log without_warnings([&log](LogLevel level, const std::string& line) {
      if (level == LogLevel::kInfo) log.info(line);
    });
    return load_data(config.data, run.for_refit(0).rules, run.budget(), run.engine.pool(), without_warnings, stop);
  };
  auto [model, outcome, refit_failure] = train_locally(run, std::move(loaded), hooks, run.engine, log, stop);
  enter_stage("publishing");
  const storage::ExtendedRetryScope patience;

  report.publication = publish_locally(run, model, outcome, run.engine, log, true);
  log_publication(config.output.model, report.publication, log);
  if (refit_failure) std::rethrow_exception(refit_failure);
  report.trained = model.trained;
  if (config.evaluate.item_to_item) {
    const EvaluationTask task{*outcome.test, {}, model.seen->trained.rows, {}, run.options.metrics, false, true};
    report.item_to_item = evaluate_baselines(model, task, run.budget(), run.engine.pool(), log, stop).item_to_item;
  }
  if (snapshots) report.snapshots = snapshots->finish();
  if (audit_log) {
    audit_log->add(publication_audit_event(config.output, report.publication));
    report.audit = audit_log->sync();
  }
  complete_report(run, outcome, report);
  write_reports(run, outcome.result, report, [] {});
  run.console.begin_summary();
  print_summary(config, report, run.console);
  return exit_status(report.publication.status);
}

}  // namespace concerto
