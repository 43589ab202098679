// The driver of a run of the program in one process, and what it has in common with a worker.
#include "cluster/drivers/program_run.hpp"

#include <algorithm>
#include <chrono>
#include <thread>
#include <utility>

#include <fmt/format.h>

#include "cluster/checkpoint/run_snapshots.hpp"
#include "cluster/run/progress_reporter.hpp"
#include "io/storage/requests.hpp"
#include "machine/machine.hpp"
#include "model/snapshot/earlier_runs.hpp"
#include "run/resuming.hpp"

namespace concerto {
namespace {

constexpr const char* kStopSavesLastEpoch = "the last complete epoch will be saved";

class ProcessDriver final : public RunDriver {
 public:
  explicit ProcessDriver(ProgramRun& run) : RunDriver(run), run_(run) {}

  std::shared_ptr<LoadedData> load(const data::Team& team, const std::stop_token& stop) override {
    if (run_.is_refit()) {
      const storage::ExtendedRetryScope patience;
      if (snapshots_) run_.log.info("the refit writes no checkpoints; --resume restarts it from the beginning");
      run_.leaves("the model from before the refit is kept");
      return RunDriver::load(team, stop);
    }
    run_.cuts_short("stopped while loading data; nothing was saved");
    std::shared_ptr<LoadedData> data = RunDriver::load(team, stop);
    run_.cuts_short(nullptr);
    if (run_.config.evaluate.item_to_item && !data->test.is_there()) {
      throw Error(ErrorCode::kBadInput, "a test set is required; set data.split.test = 0.1 or data.test",
                  "evaluate.item_to_item");
    }
    return data;
  }

  void train() override {
    run_.is_refit() ? RunDriver::train() : train_with_records(begin_records());
    enter_stage(run_.config.solver.refit && !run_.outcome.result.was_stopped ? "refitting" : "publishing");
  }

  void report() override {
    if (snapshots_) run_.snapshots = snapshots_->finish();
    if (audit_log_) {
      audit_log_->add(run_.publication_event());
      run_.audit = audit_log_->sync();
    }
    run_.report([] {});
  }

 private:
  void enter_stage(const char* stage) const {
    if (run_.watch != nullptr)
      run_.watch->with_history([stage](monitor::JobHistory& history) { history.set_stage(stage); });
  }

  /// Opens the audit log and the checkpoints, and reads the state to resume from.
  Continuity begin_records() {
    const Config& config = run_.config;
    const HeldOut* const validation = validation_of_checkpoints(run_).whole.get();
    if (run_.sizes.test_entries == 0 && validation == nullptr) {
      run_.log.info(
          "the model will not be evaluated without a test set; to hold one out, pass --split 0.1 or set "
          "data.split.test");
    }
    if (const std::string& path = config.security.audit_log; !path.empty())
      audit_log_.emplace(path, "train", fmt::format("training {} on {}", config.output.model, config.data.train),
                         run_.log);
    snapshots_ = run_.open_checkpoints(0, audit_log_ ? std::bind_front(&AuditLog::add, &*audit_log_) : AuditSink());
    if (!snapshots_) return {};
    snapshots_->set_lineage(run_.lineage);
    return {snapshots_->begin_alone(validation), snapshots_.get()};
  }

  /// Trains with checkpoints, and records the progress for the metrics endpoint and the HTML page.
  void train_with_records(Continuity continuity) {
    if (continuity.from) run_.leaves(kStopSavesLastEpoch);
    monitor::WorkerMeter meter(run_.options.epochs, run_.sizes.train_entries);
    TrainObserver observer = run_.observe(run_.options.epochs, run_.sizes.train_entries);
    observer.on_epoch = [&, show = observer.on_epoch](const EpochRecord& record) {
      run_.leaves(kStopSavesLastEpoch);
      meter.record_step(record.seconds + record.eval_seconds);
      meter.record_epoch(make_epoch_point(record), record.last_epoch);
      show(record);
    };
    if (run_.watch == nullptr) return train_alone(observer, std::move(continuity));
    const auto record_progress = [&, began = monitor::seconds_since_1970()] {
      try {
        monitor::WorkerProgress progress = meter.take_report();
        add_process_facts(progress, snapshots_.get(), began);
        run_.watch->with_history([&](monitor::JobHistory& history) { history.record(std::move(progress)); });
      } catch (const std::exception&) {  // A failed update, such as from a lack of memory, must not end training.
        return;
      }
    };
    enter_stage("training");
    record_progress();
    std::jthread recorder([&](const std::stop_token& stop) {
      meter.report_until(stop, std::chrono::milliseconds(100), record_progress);
    });
    train_alone(observer, std::move(continuity));
    recorder = {};
    record_progress();
  }

  ProgramRun& run_;
  std::optional<AuditLog> audit_log_;
  std::unique_ptr<RunSnapshots> snapshots_;
};

}  // namespace

std::unique_ptr<RunSnapshots> ProgramRun::open_checkpoints(Rank rank, const AuditSink& audit_sink) {
  if (config.output.snapshots.empty()) return nullptr;
  auto checkpoints =
      std::make_unique<RunSnapshots>(config, options, data->train, resumes, engine.pool(), log, rank, audit_sink);
  checkpoints->replace_earlier_run(spared_checkpoint);
  return checkpoints;
}

AuditEvent ProgramRun::publication_event() const {
  const bool is_written = should_write_model(verdict.status, config.output);
  return {"model", "train", is_written ? verdict.model.string() : "no model was written to " + config.output.model};
}

void ProgramRun::report(const std::function<void()>& confirm) {
  total_seconds = std::max(total_seconds, seconds_since_process_start());
  write_reports(confirm);
  if (config.output.snapshots.empty() || outcome.result.was_stopped) return;
  try {
    mark_run_as_finished(config.output.snapshots);
  } catch (const Error& error) {
    log.warn(fmt::format("cannot note that the run has finished, so --auto-resume would resume it: {}", error.what()));
  }
}

int train_in_one_process(ProgramRun& run) {
  ProcessDriver driver(run);
  run_training(run, driver);
  run.print_summary();
  return static_cast<int>(run.verdict.status);
}

}  // namespace concerto
