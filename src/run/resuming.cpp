// Compares the checkpoints of an earlier run with this run (see resuming.hpp).
#include "run/resuming.hpp"

#include <algorithm>
#include <optional>
#include <string>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"

#include "load/fitted_settings.hpp"
#include "model/snapshot/earlier_runs.hpp"
#include "run/snapshot_compatibility.hpp"

namespace concerto {
namespace {

/// Describes each setting in which the checkpoint differs from a fresh run. Settings that are chosen automatically by
/// trial runs, such as the loss, are taken from the checkpoint and are not chosen again.
std::vector<std::string> changed_settings(const TrainingSetup& setup, const Dataset& train, const Snapshot& snapshot) {
  TrainingSetup fresh = setup;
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
std::string reason_not_to_resume(const Run& run, const Snapshot& snapshot) {
  const Dataset& train = run.data->train;
  if (!run.config.output.versions.empty()) return "output.factor_log must cover a whole run";
  if (run.would_undo_update(StoredConfig(snapshot.head.config)))
    return "the model that it started from has been updated";
  if (snapshot.head.data != describe_training_data(train, validation_of_checkpoints(run), run.engine.pool()))
    return "the data has changed";
  return fmt::format("{}", fmt::join(changed_settings(run, train, snapshot), "; "));
}

void resume_if_unchanged(Run& run) {
  const Log& log = run.log;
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
  const std::string why = newest ? reason_not_to_resume(run, *newest) : "all checkpoints are damaged";
  run.resumes = why.empty();
  if (newest && run.resumes) return run.continue_from(StoredConfig(newest->head.config));
  const std::string spared = newest ? newest->path.filename().string() : first->name;
  log.warn(fmt::format(
      "starting a new run instead of the unfinished one in {}, because {}; its checkpoint {} will be set aside",
      output.snapshots, why, spared));
  run.spared_checkpoint = spared;
}

}  // namespace

bool has_unfinished_run(const std::string& checkpoints) try {
  const std::vector<SnapshotEntry> entries = list_snapshots(checkpoints);
  const auto newest = std::ranges::find(entries, false, &SnapshotEntry::is_set_aside);
  return newest != entries.end() && !is_of_finished_run(read_snapshot(newest->path));
} catch (const Error&) {
  return true;  // An older checkpoint may be intact.
}

const LoadedHeldOut& validation_of_checkpoints(const Run& run) {
  return run.is_worker || run.data->validation.is_there() ? run.data->validation : run.data->cold_validation;
}

void inspect_checkpoints(Run& run) {
  if (run.resumes_automatically) return resume_if_unchanged(run);
  // `began_warm` has a value once `continue_from` has been called, which the first process does before it loads.
  if (run.resumes && !run.began_warm) run.continue_from(settings_of_checkpoint(run.config.output.snapshots));
}

}  // namespace concerto
