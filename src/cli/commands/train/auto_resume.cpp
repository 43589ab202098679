// `train --auto-resume`: continues an unfinished run if its newest intact checkpoint has the same data and settings,
// and otherwise starts anew.
#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "cli/commands/train/train_run.hpp"
#include "cluster/checkpoint/snapshot_compatibility.hpp"
#include "load/fitted_settings.hpp"
#include "model/snapshot/earlier_runs.hpp"

namespace concerto {
namespace {

/// Describes each setting in which the checkpoint differs from a fresh run. Settings that are chosen automatically by
/// trial runs, such as the loss, are taken from the checkpoint and are not chosen again.
std::vector<std::string> changed_settings(TrainingSetup fresh, const Dataset& train, const Snapshot& snapshot) {
  const StoredConfig earlier(snapshot.head.config);
  if (fresh.config.model.automatic) fresh.config = with_settings_from(fresh.config, earlier);
  if (fresh.config.model.loss == "auto") fresh.config = with_loss(fresh.config, earlier->model.loss);
  // A run that began without a warm start continues without one.
  if (earlier->model.warm_start.empty()) fresh.config.model.warm_start.clear();
  fresh.config = with_inner_solver_from(fresh.config, *earlier);
  fresh.resolve_defaults_from_data(train, Log{});
  std::vector<std::string> changes = differing_settings(snapshot, fresh.config);
  const auto compare = [&](const char* key, double before, double now) {
    if (before != now) changes.push_back(fmt::format("solver.{} was {} and is now {}", key, before, now));
  };
  compare("epochs", earlier->solver.epochs, fresh.config.solver.epochs);
  compare("tolerance", earlier->solver.tolerance, fresh.config.solver.tolerance);
  return changes;
}

/// Returns the reason why the run cannot resume from the checkpoint, or an empty string if it can.
std::string reason_not_to_resume(TrainRun& run, const Dataset& train, const SharedHeldOut& validation,
                                 const Snapshot& snapshot) {
  if (!run.config.output.versions.empty()) return "output.factor_log must cover a whole run";
  if (run.would_undo_update(StoredConfig(snapshot.head.config)))
    return "the model that it started from has been updated";
  if (snapshot.head.data != describe_training_data(train, validation, run.engine.pool())) return "the data has changed";
  return fmt::format("{}", fmt::join(changed_settings(static_cast<const TrainingSetup&>(run), train, snapshot), "; "));
}

}  // namespace

void prepare_auto_resume(TrainRun& run, const Dataset& train, const SharedHeldOut& validation) {
  const Log& log = run.console.log;
  const OutputConfig& output = run.config.output;
  const std::vector<SnapshotEntry> entries = list_snapshots(output.snapshots);
  const auto first = std::ranges::find(entries, false, &SnapshotEntry::is_set_aside);
  run.resumes = false;
  if (first == entries.end()) return;
  const SnapshotFolder folder(output.snapshots, output.snapshot_keep, log);
  std::optional<Snapshot> newest;
  try {  // Nothing is logged here, because damaged checkpoints are reported when the run resumes.
    newest = restore_snapshot(
        output.snapshots, [](const Snapshot&) { return std::vector<SnapshotTarget>(); }, run.engine.pool(), Log{});
  } catch (const Error& error) {
    if (error.code() != ErrorCode::kCorrupt) throw;
  }
  if (newest && is_of_finished_run(*newest)) {
    log.info(fmt::format("starting a new run, because the run in {} has finished; its checkpoints will be removed",
                         output.snapshots));
    run.spared_checkpoint = "";
    return;
  }
  const std::string why =
      newest ? reason_not_to_resume(run, train, validation, *newest) : "all checkpoints are damaged";
  run.resumes = why.empty();
  if (newest && run.resumes) return run.continue_from(StoredConfig(newest->head.config));
  const std::string spared = newest ? newest->path.filename().string() : first->name;
  log.warn(fmt::format(
      "starting a new run instead of the unfinished one in {}, because {}; its checkpoint {} will be set aside",
      output.snapshots, why, spared));
  run.spared_checkpoint = spared;
}

}  // namespace concerto
