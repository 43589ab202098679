// What a rank of a job trains on, at every level.
#pragma once

#include <optional>
#include <string>

#include "concerto/config/config.hpp"
#include "concerto/train/trainer.hpp"

#include "setup/data/training_data.hpp"

namespace concerto {

class RunSnapshots;
struct MemoryVerdict;

/// The arguments of train() on this rank.
struct RankedInputs {
  const Config& config;
  const LoadedData& data;
  TrainOptions options;
  const std::optional<WarmStart>& warm_start;
  RunSnapshots* snapshots = nullptr;      ///< nullptr: none are taken
  double load_seconds = 0.0;              ///< that `data` took
  const MemoryVerdict* memory = nullptr;  ///< nullptr: there is enough for any layout
  bool has_left_gpu = false;              ///< Some worker has fallen back to the CPU since the workers connected.
  bool has_page = false;                  ///< The first worker keeps a history for `train --page`.
  const RankedInputs* refit = nullptr;    ///< The second training of solver.refit, except for its number of epochs.
  std::optional<std::uint64_t> replaced_digest{};  ///< See FounderOrigin.
  double gpu_link = 0.0;                           ///< The gpu_link_speed() that the workers have agreed on.
};

}  // namespace concerto
