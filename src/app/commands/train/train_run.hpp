// A run of `concerto train`: what it is, whoever trains, and the two ways that it goes.
#pragma once

#include <chrono>

#include "concerto/base/log.hpp"
#include "concerto/comm/job_environment.hpp"
#include "concerto/config/config.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/train/trainer.hpp"

#include "app/output/progress.hpp"
#include "app/process/log.hpp"
#include "app/process/signals.hpp"
#include "setup/data/reading_rules.hpp"
#include "setup/engine.hpp"
#include "setup/memory.hpp"
#include "setup/provenance.hpp"

namespace concerto {

inline constexpr const char* kLeavesLastEpoch = "the last complete epoch will be saved";

struct TrainRun {
  using Clock = std::chrono::steady_clock;

  Config config;
  Config kept;  ///< as the model and the report have it
  TrainOptions options;
  ReadingRules rules;
  Engine& engine;
  StopSignals& signals;
  Console& console;
  DataSource source;
  bool resumes = false;
  Clock::time_point begin = Clock::now();

  [[nodiscard]] double seconds() const { return std::chrono::duration<double>(Clock::now() - begin).count(); }
  [[nodiscard]] MemoryBudget budget(unsigned local_ranks = 1) const {
    return {.configured_bytes = config.compute.memory_limit_bytes, .ranks = local_ranks};
  }

  /// Chooses what nobody has named, now that the data is there, and says what. `values` as at shape_of.
  void settle(const Dataset& train, const Log& log, std::span<const float> values = {});

  /// Shows progress, and says once there is something to keep what a stop `leaves`.
  [[nodiscard]] TrainObserver observer(Progress& progress, const char* leaves = kLeavesLastEpoch);
};

/// Each has a file of its own, and returns the exit status of the command.
[[nodiscard]] int train_alone(TrainRun& run);
[[nodiscard]] int train_as_rank(TrainRun& run, const JobEnvironment& job);

}  // namespace concerto
