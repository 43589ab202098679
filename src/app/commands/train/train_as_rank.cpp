// A run of `concerto train` by this process as one rank of several.
#include <cstdint>
#include <exception>
#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/config/fit.hpp"

#include "app/commands/train/auto_resume.hpp"
#include "app/commands/train/train_keeping.hpp"
#include "app/commands/train/train_publishing.hpp"
#include "app/commands/train/train_run.hpp"
#include "app/output/progress.hpp"
#include "cluster/checkpoint/run_snapshots.hpp"
#include "cluster/rendezvous/job_store.hpp"
#include "cluster/rendezvous/shared_settings.hpp"
#include "cluster/run/job_data.hpp"
#include "cluster/run/rank_memory.hpp"
#include "cluster/run/ranked_training.hpp"
#include "model/lineage.hpp"
#include "setup/data/training_data.hpp"
#include "setup/disk_space.hpp"
#include "setup/model/model_files.hpp"

namespace concerto {
namespace {

/// True of a user's signal and of that of a launcher which ends a failed run: a rank cannot tell them apart.
constexpr const char* kLeavesEpochOfAll = "the last epoch that all workers complete, if any, will be saved";

/// Returns this rank's exit status.
int train_and_publish(TrainRun& run, const JobEnvironment& job, RankedTraining& training) {
  std::optional<Progress> progress;
  const RankedInputs* shown = nullptr;
  const auto restart_progress = [&] {
    shown = &training.inputs();
    progress.emplace(run.console, shown->options.epochs, shown->data.train.entries());
  };
  restart_progress();
  std::uint32_t last_epoch = 0;
  TrainObserver observer;
  observer.on_epoch = [&](const EpochRecord& record) {
    const bool is_first = training.roster().index_of(job.rank) == 0;
    const bool is_rolled_back = record.epoch <= std::exchange(last_epoch, record.epoch);
    if (shown != &training.inputs()) restart_progress();
    if (is_first) progress->observer().on_epoch(record);
    // The time that is left is estimated from the epochs that were shown in a row.
    if (!is_first || is_rolled_back) restart_progress();
  };
  LastEpochKeeper keeper(run, training);
  RankPublisher publisher(run, job, training);
  try {
    training.run(observer, std::bind_front(&RankPublisher::publish, &publisher));
  } catch (const std::exception& failure) {
    if (training.has_ended(GroupEnd::Kind::kLeft) || training.has_ended(GroupEnd::Kind::kTooLate)) {
      run.console.log.info(failure.what());
      return 0;
    }
    if (!publisher.is_settled() || !training.has_ended(GroupEnd::Kind::kFailed)) {
      if (job.world_size > 1 || training.roster().formed > 1) keeper.keep(failure, publisher.take_achievement());
      throw;
    }
    run.console.log.warn(fmt::format("the run failed after its work was complete: {}", failure.what()));
  }
  return publisher.finish();
}

/// model.warm_start may have been replaced, made or removed since the founders looked. A rank that joins gets its rows
/// from the members, and what follows from that model from the founder.
void settle_as_founder_did(TrainRun& run, const Dataset& train, Store& store, bool joins) {
  Config& config = run.config;
  run.continue_from(await_settings(store, config.cluster, run.signals.token()));
  if (config.model.loss == "auto") config = with_loss(config, "squared");  // The rendezvous fails or differs.
  if (!joins) return run.settle(train, Log{});
  const std::string start = std::exchange(config.model.warm_start, "");
  const std::optional<FounderOrigin> founder = start.empty() ? std::nullopt : await_founder(store, config.cluster);
  const bool was_warm = founder && founder->warm_rank > 0;
  if (was_warm) {
    if (std::erase(config.unnamed, "model.rank") > 0) config.model.rank = founder->warm_rank;
    if (config.model.objective == "explicit" && std::erase(config.unnamed, "model.biases") > 0) {
      config.model.biases = founder->has_biases;
    }
  }
  run.settle(train, Log{});
  if (was_warm) run.kept.model.warm_start = config.model.warm_start = start;
}

/// A worker that joins must not end the job because the warm-start model has been removed or replaced since.
std::optional<WarmTables> load_refit_start(TrainingSetup& refit, const SharedData& all, TrainRun& run, bool joins) {
  try {
    return refit.load_start(all, run.engine.pool(), nullptr);
  } catch (const Error& error) {
    if (!joins) throw;
    run.console.log.warn(fmt::format("this worker will begin the refit from random factors: {}", error.what()));
    return std::nullopt;
  }
}

int load_and_train(TrainRun& run, JobEnvironment job, bool& has_met) {
  const Log& log = run.console.log;
  const bool is_first = job.rank == 0 && !job.joins;
  const std::uint32_t sharing = job.joins ? 1 : job.local_size;  // ranks that run have taken their memory
  JobData loaded =
      load_job_data(run.config, run.rules, run.budget(sharing), run.engine.pool(), log, run.signals.token());
  run.take_data(loaded.data, run.engine, is_first ? log : Log{});
  const SharedData& data = loaded.data;
  // The data of a refit is loaded now, because other workers would take a long pause during the run for a failure.
  std::optional<JobData> all;
  if (run.config.solver.refit)
    all = load_job_data(run.config, run.for_refit(0).rules, run.budget(sharing), run.engine.pool(), Log(),
                        run.signals.token());
  const double load_seconds = run.seconds();
  if (is_first && run.resumes_automatically) prepare_auto_resume(run, data.train, data.validation);
  // Only rank 0 may see the checkpoints, and only it makes the choices of model.auto.
  const bool is_open = run.is_choice_open;
  const bool follows = !is_first && (job.joins || run.resumes || is_open);
  if (!follows && !is_open) run.settle(data.train, is_first ? log : Log{});
  const Config& config = run.config;
  const JobStore meeting_place(job, config);
  if (is_first && !config.security.audit_log.empty()) {
    begin_audit_log(meeting_place.store(), config.security.audit_log, job.job,
                    std::chrono::milliseconds(config.cluster.meet_limit_ms));
  }
  if (is_first && is_open) {
    announce_comparison(meeting_place.store(), config.cluster);
    run.choose(data, run.engine, log, run.signals.token());
    run.settle(data.train, log);
  }
  if (is_first) share_settings(meeting_place.store(), config, run.options.is_warm);
  if (follows) settle_as_founder_did(run, data.train, meeting_place.store(), job.joins);
  job = with_policy(job, meeting_place.store(), config.cluster);
  TrainingSetup refit = run.for_refit(run.options.epochs);
  if (all) refit.take_data(all->data, run.engine, Log());
  const MemoryVerdict memory =
      require_rank_memory(config, run.options, all ? all->data : data, run.engine, job, sharing);
  if (is_first)
    require_disk(predict_model_size(data.train, run.options, config), disk_of_model(config.output.model), log);
  const std::optional<WarmTables> warm =
      job.joins ? std::nullopt : run.load_start(data, run.engine.pool(), is_first ? &log : nullptr);
  const std::optional<WarmStart> warm_start = start_from(warm);
  const std::optional<WarmTables> refit_warm = all ? load_refit_start(refit, all->data, run, job.joins) : std::nullopt;
  const std::optional<WarmStart> refit_start = start_from(refit_warm);
  std::optional<RunSnapshots> snapshots;
  if (!config.output.snapshots.empty())
    snapshots.emplace(config, run.options, data.train, run.resumes, run.engine.pool(), log, job.rank,
                      std::bind_front(&JobStore::audit, &meeting_place));
  if (snapshots) snapshots->replace_earlier_run(run.spared_checkpoint);
  RankedInputs inputs{config,
                      data,
                      run.options,
                      warm_start,
                      snapshots ? &*snapshots : nullptr,
                      load_seconds,
                      &memory,
                      run.engine.why_not_gpu(),
                      !run.page.empty()};
  if (run.lineage) inputs.replaced_digest = run.lineage->digest_at(config.output.model);
  std::optional<RankedInputs> refit_inputs;
  if (all)
    inputs.refit = &refit_inputs.emplace(
        RankedInputs{config, all->data, refit.options, refit_start, nullptr, load_seconds, &memory});
  RankedTraining training(job, meeting_place, inputs, run.engine.backend(), log, run.signals.token());
  if (const std::optional<std::uint64_t> digest = training.founder().replaced_digest; digest && job.joins) {
    run.lineage = Lineage::derived_from(nullptr);
    run.lineage->note(config.output.model, *digest);
  }
  if (snapshots) snapshots->set_lineage(run.lineage);
  has_met = true;
  run.signals.cuts_short(nullptr);
  run.signals.leaves(kLeavesEpochOfAll);
  return train_and_publish(run, job, training);
}

}  // namespace

int train_as_rank(TrainRun& run, const JobEnvironment& job) {
  if (!job.joins) run.signals.cuts_short("stopped before the rendezvous was complete; nothing was saved");
  bool has_met = false;
  try {
    return load_and_train(run, job, has_met);
  } catch (const Error& error) {
    if (!job.joins || error.code() != ErrorCode::kCancelled || has_met) throw;
    // What a stop makes of the job is for its members to say.
    run.console.log.info("this worker was stopped before it joined the run");
    return 0;
  }
}

}  // namespace concerto
