// Predicts the memory that a worker of a job needs, and how many workers the job therefore needs.
#pragma once

#include <cstdint>
#include <optional>

#include "concerto/config/config.hpp"

#include "cluster/run/sizing/layout.hpp"
#include "comm/job_environment.hpp"
#include "compute/backend.hpp"
#include "load/training_data.hpp"
#include "machine/engine.hpp"
#include "run/training_memory.hpp"
#include "train/shards.hpp"

namespace concerto {

/// Predicts a worker's memory from the dimensions of the data and the model. The data must outlive this object.
struct WorkerMemory {
  WorkerMemory(Config its_config, TrainOptions its_options, const LoadedData& its_data, unsigned threads);

  /// Returns the host memory that a worker needs, beyond what it uses once the data is open, if `workers` share a job
  /// with this layout.
  [[nodiscard]] std::uint64_t bytes(const ShardedOptions& layout, Rank workers) const;
  /// Like `bytes()`, but also leaves room for the job to shrink to `min_workers`.
  [[nodiscard]] std::uint64_t required_bytes(const ShardedOptions& layout, Rank workers) const;
  /// Returns the dimensions of the problem that one worker's backend gets.
  [[nodiscard]] MemoryShape backend_shape(const ShardedOptions& layout, Rank workers) const;
  [[nodiscard]] ShardedOptions layout_with(Rank workers, Thrift thrift) const;
  /// Returns the least thrift, from `least` on, with which a job of `workers` fits into `room` bytes each. If none
  /// suffices, returns the one that needs the least memory.
  [[nodiscard]] Thrift thrift_for(Rank workers, std::uint64_t room, Thrift least = 0) const;
  /// Returns the layout that a job of `workers` gets if each worker has `room` bytes.
  [[nodiscard]] ShardedOptions layout_for(Rank workers, std::uint64_t room) const;
  /// Returns the GPU memory per worker in the layout that needs the least. If `workers` is 0, returns that of a single
  /// process.
  [[nodiscard]] std::uint64_t least_gpu_bytes(Rank workers) const;
  /// Returns the fewest workers, at least 2, with which the job fits into `room` bytes each with a margin of 2 %.
  /// Returns nullopt if no number up to `kBlocksPerTable` is enough.
  [[nodiscard]] std::optional<Rank> fewest_workers(std::uint64_t room) const;

  Config config;
  TrainOptions options;
  const LoadedData* data;
  MemoryShape shape;
  JobShape degrees;
  ComparisonBytes comparison_bytes;
  Rank min_workers = 0;  ///< The value of --min-ranks, or 0 if the job need not fit with fewer workers.
  /// The memory that lost workers on the same machine free for each remaining worker, if the job shrinks to
  /// `min_workers`.
  std::uint64_t freed_bytes = 0;
  bool is_elastic = true;  ///< Whether the job survives the loss of a worker.
  bool is_cuda = false;
  double gpu_link = 0.0;  ///< The bytes per second between GPU workers, or 0 (see `gpu_link_speed()`).
};

/// The result of a worker's check of its own memory.
struct MemoryCheckResult {
  std::optional<WorkerMemory> predictor{};
  std::uint64_t held_bytes = 0;  ///< The resident memory when the prediction was made.
  Thrift thrift = 0;             ///< The least with which this worker has room.
  Rank least_workers = 1;        ///< With fewer workers, this worker's part of the job would not fit in memory.
};

/// Checks this worker's memory. Throws Error{kOutOfMemory} if its share does not fit, or would not fit after the job
/// has shrunk to --min-ranks. The message names the settings or the number of workers with which it would fit.
/// `local_ranks` is the number of workers on this machine.
[[nodiscard]] MemoryCheckResult require_rank_memory(const Config& config, const TrainOptions& options,
                                                    const LoadedData& data, Engine& engine, const JobEnvironment& job,
                                                    unsigned local_ranks, double gpu_link = 0.0);

}  // namespace concerto
