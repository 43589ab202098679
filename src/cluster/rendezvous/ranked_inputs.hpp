// The inputs of one worker's training, at any consistency level.
#pragma once

#include <optional>
#include <string>

#include "concerto/config/config.hpp"

#include "load/training_data.hpp"
#include "train/trainer.hpp"

namespace concerto {

class RunSnapshots;
struct MemoryCheckResult;

/// The arguments of `train()` on this worker.
struct WorkerInputs {
  const Config& config;
  const LoadedData& data;
  TrainOptions options;
  const std::optional<WarmStart>& warm_start;
  const MemoryCheckResult& memory;
  RunSnapshots* snapshots = nullptr;  ///< Null if no checkpoints are taken.
  double load_seconds = 0.0;          ///< The time that loading `data` took.
  bool has_left_gpu = false;          ///< Some worker has fallen back to the CPU since the workers connected.
  bool has_page = false;              ///< Whether the coordinator keeps a history for `train --page`.
  /// The inputs for the second training of `solver.refit`, except for its number of epochs.
  const WorkerInputs* refit = nullptr;
  std::optional<std::uint64_t> replaced_digest{};  ///< A digest of `output.model`, if the run started from that model.
  double gpu_link = 0.0;                           ///< The gpu_link_speed() that the workers have agreed on.
};

}  // namespace concerto
