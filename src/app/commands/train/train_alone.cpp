// A run of `concerto train` by this process alone: training, perhaps once more on all entries, and the model's fate.
#include <exception>
#include <functional>
#include <optional>
#include <string>
#include <utility>

#include <fmt/format.h>

#include "concerto/model/model.hpp"

#include "app/commands/train/train_checks.hpp"
#include "app/commands/train/train_outcome.hpp"
#include "app/commands/train/train_run.hpp"
#include "cluster/checkpoint/run_snapshots.hpp"
#include "pipeline/item_to_item.hpp"
#include "pipeline/local_training.hpp"
#include "setup/data/file_layout.hpp"
#include "setup/data/training_data.hpp"
#include "setup/disk_space.hpp"

namespace concerto {
namespace {

constexpr const char* kLeavesFirstModel = "the model from before the refit is kept";

/// `leaves`: what a stop leaves after the first epoch.
Trained train_on(TrainRun& run, const LoadedData& data, const TrainOptions& options, const char* leaves,
                 RunSnapshots* snapshots = nullptr) {
  const LocalTraining training({run.config, options, data.train, data.test ? &*data.test : nullptr,
                                data.validation ? &*data.validation : nullptr},
                               run.engine, run.console.log);
  require_disk(predict_model_size(data.train, options), disk_of_model(run.config.output.model), run.console.log);
  Continuity continuity{std::nullopt, snapshots};
  if (snapshots != nullptr) continuity.from = snapshots->begin_alone(data.validation ? &*data.validation : nullptr);
  if (continuity.from) run.signals.leaves(leaves);
  Progress progress(run.console, options.epochs, data.train.entries());
  return training.train(run.observer(progress, leaves), run.signals.token(), run.source, run.kept,
                        std::move(continuity));
}

/// Trains once more, for as many epochs as were found, on all that is not the test part. Where that fails or is
/// stopped, the first model stays, and perhaps other data or none. Returns whether it was done.
bool refit(TrainRun& run, std::optional<LoadedData>& data, Trained& trained, TrainReport& report) {
  const Log& log = run.console.log;
  TrainOptions options = run.options;
  options.epochs = trained.result.kept_epoch;
  options.stop_after = 0;
  options.stop_metric.reset();
  log.info(fmt::format("refitting for {} epochs on the training and validation sets combined", options.epochs));
  if (!run.config.output.snapshots.empty())
    log.info("the refit writes no checkpoints; --resume restarts it from the beginning");
  run.signals.leaves(kLeavesFirstModel);
  run.config.solver.refit = false;  // whose memory is taken by now
  data.reset();
  try {
    data = load_with_validation(run.config.data, run.rules, run.budget(), run.engine.pool(), log, run.signals.token());
    Trained again = train_on(run, *data, options, kLeavesFirstModel);
    if (!again.result.was_stopped) {
      report.refit = {std::move(again.result.epochs), data->train.entries()};
      again.result.epochs = std::move(trained.result.epochs);
      again.result.stopped_early = trained.result.stopped_early;
      again.result.final_validation = std::move(trained.result.final_validation);
      trained = std::move(again);
      return true;
    }
    trained.result.was_stopped = true;
  } catch (const std::exception& error) {
    trained.result.was_stopped = run.signals.token().stop_requested();
    if (!trained.result.was_stopped) log.warn(error.what());
  }
  log.warn("the refit did not finish; the model from before the refit is kept");
  return false;
}

/// What becomes of the first model if no second one does. It is judged while its data is there, and by the size that a
/// second one would have.
Publication judge_first(const TrainRun& run, const LoadedData& data, const MeasuredRun& measured, Trained& trained,
                        const TrainReport& report) {
  Model& model = trained.model;
  const std::string own = model.trained_json;
  const EntryIndex entries = data.train.entries() + (data.validation ? data.validation->entries() : 0);
  model.trained_json =
      fmt::format(R"({{"users":{},"items":{},"entries":{}}})", data.train.lengths(Side::kUsers).rows_with_entries(),
                  data.train.lengths(Side::kItems).rows_with_entries(), entries);
  Publication publication =
      judge(run, model, trained.result.epochs, trained.result, report.popularity, measured, false, Log{});
  model.trained_json = own;
  return publication;
}

}  // namespace

int train_alone(TrainRun& run) {
  const Log& log = run.console.log;
  run.signals.cuts_short("stopped while loading data; nothing was saved");
  std::optional<LoadedData> data =
      load_data(run.config.data, run.rules, run.budget(), run.engine.pool(), log, run.signals.token());
  run.signals.cuts_short(nullptr);
  run.kept.data = remembered_reading(run.kept.data, data->format, data->read_as);
  TrainReport report;
  report.load_seconds = run.seconds();
  run.settle(data->train, log, data->train.by_user().values);
  const Config& config = run.config;
  require_test_part(config, data->test.has_value());
  if (!data->test && !data->validation) {
    log.info(
        "the model will not be evaluated without a test set; to hold one out, pass --split 0.1 or set data.split.test");
  }
  report.data = data_facts(data->train, data->test ? &*data->test : nullptr,
                           data->validation ? &*data->validation : nullptr, data->counts);
  std::optional<AuditLog> audit_log;
  if (const std::string& path = config.security.audit_log; !path.empty()) {
    audit_log.emplace(path, "train", fmt::format("training {} on {}", config.output.model, config.data.train), log);
  }
  const AuditSink audit = audit_log ? std::bind_front(&AuditLog::add, &*audit_log) : AuditSink();
  std::optional<RunSnapshots> snapshots;
  if (!config.output.snapshots.empty())
    snapshots.emplace(config, run.options, data->train, run.resumes, run.engine.pool(), log, 0, audit);
  Trained trained = train_on(run, *data, run.options, kLeavesLastEpoch, snapshots ? &*snapshots : nullptr);

  SharedHeldOut test;
  std::optional<MeasuredRun> measured;
  const auto measure_simple_model = [&] {
    measured.reset();
    if (!data->test) return;
    test = SharedHeldOut(&*data->test);
    measured.emplace(MeasuredRun{data->train, test, run.options.metrics, run.options.clip_to_range,
                                 run.engine.backend(), run.engine.pool()});
    report.popularity = evaluate_popularity(*data->test, data->train.by_user(), data->train.by_item(),
                                            data->train.items().rank_order(), run.options.metrics);
  };
  measure_simple_model();
  std::optional<Publication> of_first;
  if (config.solver.refit && !trained.result.was_stopped) {
    if (!config.output.publish_if.empty() && measured) {
      of_first = judge_first(run, *data, *measured, trained, report);
    }
    measured.reset();
    if (refit(run, data, trained, report)) {
      measure_simple_model();
      of_first.reset();
    }
  }
  const bool was_terminated = trained.result.was_stopped && run.signals.was_terminated();
  const bool is_decided = of_first && !(was_terminated && is_model(config.output.model));
  const std::vector<EpochRecord>& epochs = report.refit ? report.refit->epochs : trained.result.epochs;
  report.trained_json = trained.model.trained_json;
  report.publication =
      is_decided ? std::move(*of_first)
                 : judge(run, trained.model, epochs, trained.result, report.popularity, measured, was_terminated, log);
  if (is_written(report.publication.fate, config.output)) save_model(trained.model, report.publication.target);
  tell_of_publication(config.output.model, report.publication, log);
  if (config.evaluate.item_to_item && measured) {
    report.item_to_item = evaluate_item_to_item(*data->test, data->train.by_user(), data->train.by_item(),
                                                data->train.items().rank_order(), run.options.metrics, run.budget(),
                                                run.engine.pool(), log, run.signals.token());
  }
  if (snapshots) report.snapshots = snapshots->finish();
  if (audit_log) {
    audit_log->add(event_of_publication(config.output, report.publication));
    report.audit = audit_log->sync();
  }
  return report_run(run, trained.result, report);
}

}  // namespace concerto
