// A run of `concerto train`: what it is, whoever trains, and the two ways that it goes.
#pragma once

#include <chrono>

#include "concerto/comm/job_environment.hpp"

#include "app/process/log.hpp"
#include "app/process/signals.hpp"
#include "monitor/job_watch.hpp"
#include "pipeline/training_setup.hpp"
#include "setup/engine.hpp"

namespace concerto {

struct TrainRun : TrainingSetup {
  using Clock = std::chrono::steady_clock;

  Engine& engine;
  StopSignals& signals;
  Console& console;
  bool resumes = false;
  bool resumes_automatically = false;  ///< `resumes` then holds until prepare_auto_resume has decided
  std::string page{};
  monitor::JobWatch* watch = nullptr;              ///< of one process, if it has a page or serves metrics
  std::optional<std::string> spared_checkpoint{};  ///< for RunSnapshots::replace_earlier_run
  Clock::time_point begin = Clock::now();

  [[nodiscard]] double seconds() const { return std::chrono::duration<double>(Clock::now() - begin).count(); }
};

/// Each has a file of its own, and returns the exit status of the command.
[[nodiscard]] int train_alone(TrainRun& run);
[[nodiscard]] int train_as_rank(TrainRun& run, const JobEnvironment& job);

}  // namespace concerto
