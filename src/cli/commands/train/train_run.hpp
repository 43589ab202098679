// The state of a `concerto train` run, and the entry points for single-process and distributed training.
#pragma once

#include <chrono>

#include "cli/process/log.hpp"
#include "cli/process/signals.hpp"
#include "comm/job_environment.hpp"
#include "data/dataset.hpp"
#include "data/held_out.hpp"
#include "machine/engine.hpp"
#include "monitor/job_watch.hpp"
#include "run/training_setup.hpp"

namespace concerto {

struct TrainRun : TrainingSetup {
  using Clock = std::chrono::steady_clock;

  Engine& engine;
  StopSignals& signals;
  Console& console;
  bool resumes = false;
  bool resumes_automatically = false;  ///< If set, `resumes` is true until `prepare_auto_resume` has decided.
  std::string page{};
  monitor::JobWatch* watch = nullptr;  ///< The progress record for the HTML page and the metrics endpoint, or null.
  /// If set, the earlier run's checkpoints are removed. The checkpoint with this name is set aside instead. See
  /// `RunSnapshots::replace_earlier_run`.
  std::optional<std::string> spared_checkpoint{};
  Clock::time_point begin = Clock::now();

  [[nodiscard]] double elapsed_seconds() const { return std::chrono::duration<double>(Clock::now() - begin).count(); }
};

/// Decides whether `train --auto-resume` resumes. Only one process calls this, after the data is loaded and before any
/// setting is derived from the data. It clears `run.resumes` if there is no matching checkpoint of an unfinished run,
/// and then sets `run.spared_checkpoint` if there are checkpoints to replace. It changes no checkpoint, because the run
/// may still be rejected. Throws Error if the checkpoint directory is unreadable or in use by another run.
void prepare_auto_resume(TrainRun& run, const Dataset& train, const SharedHeldOut& validation);

/// These functions run the training in a single process, or as one worker of a job. They return the command's exit
/// status.
[[nodiscard]] int train_single_process(TrainRun& run);
[[nodiscard]] int train_as_worker(TrainRun& run, const JobEnvironment& job);

}  // namespace concerto
