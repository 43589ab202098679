// Saves the last complete epoch of a failed distributed run.
#include "cli/commands/train/save_on_failure.hpp"

#include <chrono>
#include <filesystem>
#include <string>
#include <system_error>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/versions.hpp"

#include "base/checksum.hpp"
#include "cluster/exchange/rank_steps.hpp"
#include "cluster/run/output/partitioned_rows.hpp"
#include "config/paths.hpp"
#include "io/storage/requests.hpp"
#include "io/storage/storage.hpp"
#include "model/manifest.hpp"
#include "run/finishing.hpp"
#include "run/trained_model.hpp"
#include "train/salvage.hpp"

namespace concerto {
namespace {

std::string survivor_lock_path(const Config& config) {
  const std::string partial = partial_path(config.output.model).string();
  if (!storage::is_remote(partial)) return partial + ".lock";
  // For a remote model, the lock file is local. Workers on other machines may therefore upload the same epoch too, and
  // one of the copies is kept.
  const std::string name = fmt::format("concerto-{}.lock", checksum_text(checksum(std::as_bytes(std::span(partial)))));
  return (storage::folder_beside(partial) / name).string();
}

std::unique_ptr<SurvivorLock> take_survivor_lock(const Config& config) {
  return std::make_unique<SurvivorLock>(survivor_lock_path(config),
                                        std::chrono::milliseconds(config.cluster.operation_limit_ms));
}

}  // namespace

std::unique_ptr<SurvivorLock> try_lock_out_survivors(const Config& config) {
  try {
    return take_survivor_lock(config);
  } catch (const Error&) {
    return nullptr;
  }
}

void break_survivor_lock(const Config& config) {
  std::error_code ignored;
  std::filesystem::remove(survivor_lock_path(config), ignored);
}

LastEpochSaver::LastEpochSaver(TrainRun& run, RankedTraining& training)
    : run_(run),
      training_(training),
      output_(ModelTarget(run.config.output.model, run.config.output.tag, true).reference()),
      earlier_output_(identity_of_model(output_)),
      earlier_partial_(identity_of_model(partial_path(run.config.output.model))) {}

void LastEpochSaver::save(const std::exception& failure, WorkerResults achieved) {
  const Log& log = run_.console.log;
  // Do not save a model that was rejected, or that the workers failed to write together although none of them was lost.
  const bool is_settled =
      achieved.publication_status &&
      (!should_write_model(*achieved.publication_status, run_.config.output) || !training_.has_lost_touch());
  const ErrorReason reason = reason_of(failure);
  const bool is_unsound = reason == ErrorReason::kDiverged || reason == ErrorReason::kReplicasDiffer;
  if (is_settled || is_unsound || training_.has_ended(GroupEnd::Kind::kExpelled) || training_.kept_epoch() == 0) {
    run_.signals.leaves("this worker will save nothing");
    if (training_.kept_epoch() == 0) log.info("this worker has no complete epoch to save");
    return;
  }
  try {
    write_under_lock(std::move(achieved));
  } catch (const std::exception& error) {
    run_.signals.leaves("this worker will save nothing");
    log.warn(fmt::format("this worker could not save epoch {}: {}", training_.kept_epoch(), error.what()));
  }
}

void LastEpochSaver::write_under_lock(WorkerResults achieved) {
  const storage::ExtendedRetryScope patience;
  const Log& log = run_.console.log;
  const OutputConfig& output = run_.config.output;
  const auto turn = take_survivor_lock(run_.config);
  remove_stale_temporaries(output.model, log);
  const auto partial = partial_path(output.model);
  const bool is_published = (achieved.publication_status || training_.has_ended(GroupEnd::Kind::kCutOff)) &&
                            identity_of_model(output_) != earlier_output_;
  // The run may continue without a worker that was cut off, so the survivor with the latest epoch wins.
  if (is_published || (identity_of_model(partial) != earlier_partial_ && is_model(partial) &&
                       load_manifest(partial).trained.epochs >= training_.kept_epoch())) {
    log.info("this run's model is already saved in " + (is_published ? output_ : partial).string());
    return;
  }
  events::announce_saving(run_.console.err);
  log.warn(fmt::format(
      "training cannot continue; this rank begins to write epoch {} and must finish within the launcher's --grace",
      training_.kept_epoch()));
  Model model = achieved.model ? std::move(*achieved.model) : salvaged_model();
  const LoadedData& data = training_.inputs().data;
  add_run_facts(run_, data, training_.kept_epoch(), model);
  if (finishing_alters_rows(run_.config, data)) load_items(model);
  try {
    finish_model(model, run_, data, output.keep_seen, nullptr, run_.engine, Log());
  } catch (const Error&) {  // Damaged interactions must not cost the factors.
    finish_model(model, run_, data, false, nullptr, run_.engine, Log());
  }
  model.trained.failed_run = training_.mark();
  save_model(model, partial);
  log.warn(fmt::format("training failed: epoch {}, the {} epoch, was saved to {}{}", training_.kept_epoch(),
                       training_.inputs().options.stop_after > 0 ? "best" : "last complete", partial.string(),
                       output.snapshots.empty() ? "" : "; use --resume to continue from the latest checkpoint"));
}

Model LastEpochSaver::salvaged_model() {
  const Side side = training_.partitioned_side();
  Salvage salvage = training_.salvage();
  if (salvage.remade_users > 0) {
    run_.console.log.info(
        fmt::format("recomputed the factors of {} {} that were lost or partly updated, from the {} factors and "
                    "the interactions",
                    salvage.remade_users, side_name(side), side == Side::kUsers ? "item" : "user"));
  }
  Model model = trained_model(salvage.result, run_.options, training_.inputs().data.train, run_.recorded_config);
  if (training_.is_partitioned())
    read_rows_on_demand(model, side, run_.engine.backend(), training_.inputs().data.train, run_.options);
  return model;
}

}  // namespace concerto
