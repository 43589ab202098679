// Runs `concerto train` as one worker of a distributed job.
#include <cstdint>
#include <exception>
#include <functional>
#include <optional>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "cli/commands/train/save_on_failure.hpp"
#include "cli/commands/train/train_publishing.hpp"
#include "cli/commands/train/train_run.hpp"
#include "cli/commands/train/worker_start.hpp"
#include "cli/output/progress.hpp"
#include "cluster/run/ranked_training.hpp"

namespace concerto {
namespace {

/// The message for a stop signal. It must be true both if the user sent the signal and if the launcher is ending a
/// failed run, because a worker cannot tell the two apart.
constexpr const char* kStopSavesCommonEpoch = "the last epoch that all workers complete, if any, will be saved";

/// Trains and publishes the model, and returns this worker's exit status.
int train_and_publish(TrainRun& run, const JobEnvironment& job, RankedTraining& training) {
  std::optional<Progress> progress;
  const WorkerInputs* shown = nullptr;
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
    // The remaining time is estimated from consecutively displayed epochs, so restart the estimate after a gap or a
    // rollback.
    if (!is_first || is_rolled_back) restart_progress();
  };
  LastEpochSaver keeper(run, training);
  DistributedPublisher publisher(run, job, training);
  try {
    training.run(observer, std::bind_front(&DistributedPublisher::publish, &publisher));
  } catch (const std::exception& failure) {
    if (training.has_ended(GroupEnd::Kind::kLeft) || training.has_ended(GroupEnd::Kind::kTooLate)) {
      run.console.log.info(failure.what());
      return 0;
    }
    if (!publisher.has_final_outcome() || !training.has_ended(GroupEnd::Kind::kFailed)) {
      if (job.world_size > 1 || training.roster().formed > 1) keeper.save(failure, publisher.take_results());
      throw;
    }
    run.console.log.warn(fmt::format("the run failed after its work was complete: {}", failure.what()));
  }
  return publisher.finish();
}

}  // namespace

int train_as_worker(TrainRun& run, const JobEnvironment& job) {
  if (!job.joins) run.signals.cuts_short("stopped before the rendezvous was complete; nothing was saved");
  bool has_met = false;
  try {
    WorkerStart start(run, job);
    RankedTraining& training = start.begin();
    has_met = true;
    if (job.rank == 0 && run.config.replication.precision == "int8" && training.is_partitioned() &&
        run.options.traits().solves_rows) {
      run.console.log.warn("replication.precision has no effect, because this job is partitioned and sends exact sums");
    }
    run.signals.cuts_short(nullptr);
    run.signals.leaves(kStopSavesCommonEpoch);
    return train_and_publish(run, start.job(), training);
  } catch (const Error& error) {
    if (!job.joins || error.code() != ErrorCode::kCancelled || has_met) throw;
    // Exit with success, because only members of the job may determine the job's exit status after a stop.
    run.console.log.info("this worker was stopped before it joined the run");
    return 0;
  }
}

}  // namespace concerto
