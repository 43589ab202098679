// The host memory that a worker of a job takes, and how many workers a job therefore needs.
#pragma once

#include <cstdint>
#include <optional>

#include "concerto/comm/job_environment.hpp"
#include "concerto/compute/backend.hpp"
#include "concerto/config/config.hpp"
#include "concerto/train/shards.hpp"

#include "setup/data/training_data.hpp"
#include "setup/engine.hpp"

namespace concerto {

/// Predicts from shapes alone. The data outlives it.
struct WorkerMemory {
  WorkerMemory(Config its_config, TrainOptions its_options, const LoadedData& its_data, unsigned threads);

  /// What a worker takes beyond what it holds once the data is open, while `workers` share a job of this layout.
  [[nodiscard]] std::uint64_t bytes(const ShardedOptions& layout, Rank workers) const;
  /// The same, but also enough for `min_workers`.
  [[nodiscard]] std::uint64_t required_bytes(const ShardedOptions& layout, Rank workers) const;
  /// What the backend of such a worker is given.
  [[nodiscard]] MemoryShape backend_shape(const ShardedOptions& layout, Rank workers) const;
  /// The layout that a job of so many workers gets if each has `room` bytes.
  [[nodiscard]] ShardedOptions layout_for(Rank workers, std::uint64_t room) const;
  /// The GPU memory of each of so many workers in the layout that takes the least, or with 0 that of a single process.
  [[nodiscard]] std::uint64_t least_gpu_bytes(Rank workers) const;
  /// The fewest workers with which the job fits into `room` bytes each; nothing if no number is enough.
  [[nodiscard]] std::optional<Rank> fewest_workers(std::uint64_t room) const;

  Config config;
  TrainOptions options;
  const LoadedData* data;
  MemoryShape shape;
  std::uint64_t comparison_bytes;  ///< for measuring the previous model
  Rank min_workers = 0;            ///< --min-ranks; 0 if the job need not fit with fewer workers
  std::uint64_t freed_bytes = 0;   ///< that each of these workers gains from lost workers on its machine
  bool is_elastic = true;          ///< The job survives the loss of a worker.
  bool is_cuda = false;
  double gpu_link = 0.0;  ///< See job_layout().
};

/// What a worker has found about its own memory.
struct MemoryVerdict {
  std::optional<WorkerMemory> predictor{};
  std::uint64_t held_bytes = 0;  ///< when the prediction was made
  bool lacks_memory = false;     ///< for the replicated layout
  Rank least_workers = 1;        ///< With fewer, its share would not fit.
  /// A partitioned job needs this many workers to change to the replicated layout. It is kNoRank if that does not fit.
  Rank least_to_replicate = kNoRank;
};

/// Error{kOutOfMemory} if the share of this worker does not fit, also when the job has shrunk to --min-ranks. The
/// message names the settings or the number of workers with which it would. `local_ranks` share the machine.
[[nodiscard]] MemoryVerdict require_rank_memory(const Config& config, const TrainOptions& options,
                                                const LoadedData& data, Engine& engine, const JobEnvironment& job,
                                                unsigned local_ranks, double gpu_link = 0.0);

/// A rank's samples for the consistency index, as many as it may come to hold.
[[nodiscard]] std::uint64_t predict_sampling_bytes(const MemoryShape& shape);

/// Whether each worker must collect partitioned items after training, to adjust or to judge the model.
[[nodiscard]] bool needs_all_items(const Config& config, const LoadedData& data);

}  // namespace concerto
