// Predicts a worker's memory from the dimensions of the problem, the layout and the number of workers.
#include "cluster/run/sizing/rank_memory.hpp"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cluster/metrics/consistency_index.hpp"
#include "cluster/run/sizing/layout.hpp"
#include "cluster/sync/sharded.hpp"
#include "cluster/sync/sharded_way.hpp"
#include "compute/backends.hpp"
#include "config/train_options.hpp"
#include "machine/machine.hpp"
#include "machine/memory.hpp"
#include "run/training_memory.hpp"
#include "train/features/row_priors.hpp"

namespace concerto {
namespace {

/// Returns the number of grids (partitions of its ratings into blocks) that an SGD worker keeps.
std::uint64_t sgd_grid_count(const ShardedOptions& layout, Rank workers) {
  constexpr std::uint64_t kGridsOfSweep = 16;
  return layout.only_concludes ? kGridsOfSweep : std::uint64_t{kPartsPerRank} * workers;
}

/// Returns the shape that the trainer sees, in which users and items are swapped if the layout is transposed.
MemoryShape trained_shape(MemoryShape shape, const ShardedOptions& layout) {
  if (layout.is_transposed) std::swap(shape.users, shape.items);
  return shape;
}

/// Computes the components of a worker's predicted host memory, in bytes.
class WorkerSizes {
 public:
  WorkerSizes(const WorkerMemory& job, const ShardedOptions& layout, Rank workers)
      : job_(&job),
        layout_(&layout),
        shape_(trained_shape(job.shape, layout)),
        workers_(workers),
        is_sgd_(!job.options.traits().solves_rows),
        keeps_best_(job.config.solver.stop_after > 0),
        users_(FactorTable::bytes({shape_.users, shape_.rank, shape_.biases})),
        items_(FactorTable::bytes({shape_.items, shape_.rank, shape_.biases})),
        offsets_(std::uint64_t{shape_.users} * sizeof(EntryIndex)) {}

  [[nodiscard]] std::uint64_t total() const {
    constexpr std::uint64_t kConnectionsAndThreads = std::uint64_t{20} << 20U;
    const bool has_snapshots = !job_->config.output.snapshots.empty();
    const std::uint64_t snapshot = has_snapshots ? (keeps_best_ ? 2 : 1) * per_worker(users_ + items_) : 0;
    const std::uint64_t all_items = layout_->is_transposed ? users_ : items_;
    const std::uint64_t warm = job_->config.model.warm_start.empty() ? 0 : 2 * all_items + per_worker(offsets_);
    const std::uint64_t training =
        interaction_bytes() + recovery_bytes() + (layout_->only_concludes ? asynchronous_bytes() : synchronous_bytes());
    return kConnectionsAndThreads + backend_working_bytes() + snapshot + warm + std::max(training, finishing_bytes());
  }

 private:
  [[nodiscard]] std::uint64_t per_worker(std::uint64_t all) const { return all / std::max(workers_, 1U); }
  [[nodiscard]] std::uint64_t replicas() const { return std::clamp(job_->config.replication.replicas, 1U, workers_); }

  /// Returns the size of the row offsets in a sparse matrix of this worker's users. On the CPU, the offsets also cover
  /// other workers' rows that lie in between. Once blocks have changed owners, that may be nearly all rows.
  [[nodiscard]] std::uint64_t row_offset_bytes() const {
    const bool are_contiguous = !is_sgd_ && !job_->is_elastic;
    const bool are_local = layout_->is_partitioned && !layout_->only_concludes && (job_->is_cuda || are_contiguous);
    return are_local ? per_worker(offsets_) : offsets_;
  }

  [[nodiscard]] std::uint64_t interaction_bytes() const {
    const std::uint64_t bytes = shape_.values ? 8 : 4;
    const bool sums = !is_sgd_ && layout_->collective != Collective::kFactors && !layout_->only_concludes;
    const std::uint64_t copies = 1 + (layout_->is_partitioned ? 0 : 1) + (sums ? 1 : 0);
    std::uint64_t sum =
        row_offset_bytes() + copies * per_worker(shape_.entries * bytes) + 32 * std::uint64_t{shape_.items};
    for (const SharedHeldOut* part : {&job_->data->test, &job_->data->validation}) {
      if (part->is_there()) sum += row_offset_bytes() + per_worker(part->facts().entries() * bytes);
    }
    return sum;
  }

  /// Returns the memory needed after training. The worker releases its share of the interactions, and then reads its
  /// users again with their timestamps.
  [[nodiscard]] std::uint64_t finishing_bytes() const {
    const Config& config = job_->config;
    const auto [users, items] = layout_->is_transposed ? std::pair(items_, users_) : std::pair(users_, items_);
    const bool has_times = config.model.uses_times() || (job_->data->has_read_times && shape_.is_implicit);
    std::uint64_t sum = items_ + (layout_->is_partitioned ? per_worker(users_) : users_) + job_->comparison_bytes;
    sum += per_worker(2 * offsets_ + shape_.entries * ((shape_.values ? 8 : 4) + (has_times ? 16 : 0)));
    if (has_times && config.model.repeats) sum += per_worker(4 * shape_.entries + 24 * job_->data->merging.merged);
    sum += per_worker(24 * std::max(job_->data->test.facts().entries(), job_->data->validation.facts().entries()));
    if (layout_->is_partitioned) sum += items_;  // Room to solve lost rows from the other matrix.
    if (!needs_all_items(config, *job_->data)) return sum;
    // A copy of the trained model is kept, because the work after training is repeated if a worker is lost.
    sum += 2 * items + (layout_->is_partitioned && !layout_->is_transposed ? 0 : users);
    return sum + (config.model.recency > 0.0 ? per_worker(users) + items : 0);
  }

  /// Returns the extra memory needed after a worker is lost. A synchronous worker then reads its new, larger set of
  /// interactions while it still has the previous set.
  [[nodiscard]] std::uint64_t recovery_bytes() const {
    if (workers_ >= layout_->ranks || layout_->only_concludes) return 0;
    return offsets_ + per_worker(shape_.entries * (shape_.values ? 8 : 4));
  }

  [[nodiscard]] std::uint64_t backend_working_bytes() const {
    MemoryShape own = job_->backend_shape(*layout_, workers_);
    if (layout_->is_partitioned) own.users = static_cast<RowIndex>(per_worker(shape_.users));
    const std::uint64_t backend = job_->is_cuda ? cuda_host_bytes(own) : cpu_working_bytes(own);
    if (!is_sgd_) return backend;
    // SGD keeps counts and learning rates for all users. A GPU also needs the counts of each grid, and the CPU a list
    // of each grid's rows.
    return backend + offsets_ / 2 + row_offset_bytes() + 4 * own.entries +
           (job_->is_cuda ? sgd_grid_count(*layout_, workers_) * row_offset_bytes() : 0);
  }

  [[nodiscard]] std::uint64_t synchronous_bytes() const {
    const std::uint64_t users = layout_->is_partitioned ? per_worker(users_) : users_;
    std::uint64_t sum = users + items_ + in_flight_bytes();
    if (keeps_best_ || workers_ > 1 || job_->is_elastic)
      sum += items_ + (layout_->is_partitioned && !keeps_best_ ? 0 : users);
    const bool are_apart = is_sgd_ || layout_->collective != Collective::kFactors;
    if (!job_->is_elastic || !are_apart || workers_ == 1) return sum;
    if (!is_sgd_ && !keeps_best_) return sum;
    // The blocks that cannot be recomputed are saved for the last two epochs, and for the best one.
    return sum + (keeps_best_ ? 3 : 2) * (items_ + (is_sgd_ ? replicas() * per_worker(users_) : 0));
  }

  [[nodiscard]] std::uint64_t in_flight_bytes() const {
    if (is_sgd_) return items_;
    if (layout_->collective == Collective::kFactors) {
      const std::uint64_t longer = workers_ > 1 ? std::max(users_, items_) : 0;
      return longer * kRoundsInFlight / std::max(kRoundsInFlight, layout_->rounds - std::min(layout_->rounds, 2U));
    }

    const std::uint64_t rank = shape_.rank;
    // The floats per item, including the copies that are queued in channels.
    const std::uint64_t products = (shape_.biases ? 9 : 6) * rank + per_worker(2 * rank);
    const std::uint64_t floats =
        layout_->collective == Collective::kGrams ? 2 * summed_floats(job_->options) : products;
    const std::uint64_t tile = shape_.items / std::max(kRoundsInFlight, layout_->item_tiles) + 1;
    return kRoundsInFlight * tile * floats * sizeof(float) + per_worker(offsets_) / 2;
  }

  [[nodiscard]] std::uint64_t asynchronous_bytes() const {
    const ReplicationConfig& replication = job_->config.replication;
    std::uint64_t sum = items_ + (layout_->is_partitioned ? replicas() * per_worker(users_) : users_);
    // Add the extra copies of blocks, including those in transit. SGD also stores its deltas to the item factors.
    sum += is_sgd_ ? 2 * per_worker(users_) + 3 * items_ : per_worker(users_ + items_) + users_ / 2;
    // Each owner keeps the last 8-bit changes of its blocks.
    if (replication.precision == "int8") sum += per_worker(users_ + items_) / 4;
    // Early stopping keeps the best epoch, three epochs that wait for their metrics (more if they are small), and one
    // that is being evaluated.
    if (keeps_best_) sum += 5 * (items_ + per_worker(users_));
    return sum + (replication.sample_seconds > 0.0 ? predict_sampling_bytes(shape_) : 0);
  }

  const WorkerMemory* job_;
  const ShardedOptions* layout_;
  MemoryShape shape_;
  Rank workers_;
  bool is_sgd_;
  bool keeps_best_;
  std::uint64_t users_;
  std::uint64_t items_;
  std::uint64_t offsets_;
};

ShardedOptions predicted_job_layout(const WorkerMemory& job, Rank workers, bool lacks_memory) {
  const Dataset& train = job.data->train;
  return job_layout(job.config, job.options, train.lengths(Side::kUsers), train.lengths(Side::kItems), workers,
                    lacks_memory, job.gpu_link);
}

bool job_fits_in_memory(const WorkerMemory& job, Rank workers, std::uint64_t room) {
  return job.required_bytes(job.layout_for(workers, room), workers) <= room;
}

/// Returns the size of a synchronous worker's exchange buffers on a GPU, whether it exchanges in place or through the
/// host.
std::uint64_t device_exchange_bytes(const WorkerMemory& job, const ShardedOptions& layout, Rank workers) {
  const MemoryShape shape = trained_shape(job.shape, layout);
  const std::uint64_t row = (std::uint64_t{shape.rank} + 2) * sizeof(float);
  // Each worker's part is padded to the longest one.
  if (!job.options.traits().solves_rows) return 2 * row * shape.items;
  if (layout.collective == Collective::kFactors) {
    const RowIndex rows = std::max(shape.users, shape.items);
    const std::uint32_t rounds = std::min(rounds_in_place(rows, workers), layout.rounds - std::min(layout.rounds, 2U));
    const std::uint64_t padded = rows + std::uint64_t{workers} * kRoundsInFlight * chunk_rows(rows);
    return row * padded * kRoundsInFlight / std::max(kRoundsInFlight, rounds);
  }
  const std::uint64_t floats = layout.collective == Collective::kGrams
                                   ? 2 * summed_floats(job.options) + 3 * std::uint64_t{shape.rank}
                                   : (shape.biases ? 12 : 9) * std::uint64_t{shape.rank};
  const std::uint32_t tiles = std::min(tiles_in_place(shape.items, job.options, layout.collective), layout.item_tiles);
  const std::uint64_t tile = shape.items / std::max(kRoundsInFlight, tiles) + 1;
  return kRoundsInFlight * tile * floats * sizeof(float) + 64 * std::uint64_t{shape.items};
}

/// Returns the GPU memory needed beyond the two factor matrices and the interactions (in CSR and CSC form, or as one
/// SGD grid).
std::uint64_t extra_device_bytes(const WorkerMemory& job, const ShardedOptions& layout, Rank workers) {
  const MemoryShape own = job.backend_shape(layout, workers);
  const bool descends = !job.options.traits().solves_rows;
  const std::uint64_t row = (std::uint64_t{own.rank} + 2) * sizeof(float);
  const std::uint64_t rows = std::uint64_t{own.users} + own.items;
  std::uint64_t sum = descends ? (sgd_grid_count(layout, workers) - 1) * sizeof(float) * rows : 0;
  const MemoryShape of_model = trained_shape(own, layout);
  sum += priors_device_bytes(job.options, of_model.users, of_model.items);
  // Asynchronous training. ALS holds this worker's rows twice, from before a step and in 16 bits, plus a batch of other
  // workers' rows.
  if (layout.only_concludes) {
    constexpr std::uint64_t kOneBatchBytes = std::uint64_t{12} << 20U;
    if (!descends) return sum + 2 * row * rows / workers + kOneBatchBytes;
    // SGD holds the items of a step before and after it, and one block of users on its way to the host.
    return sum + row * (2 * std::uint64_t{own.items} + job.shape.users / kBlocksPerTable);
  }
  const bool are_apart = descends || layout.collective != Collective::kFactors;
  if (!descends && are_apart && !layout.is_partitioned) sum += own.entries * (own.values ? 8 : 4);
  // Add a copy of the factors from the start of the epoch.
  sum += row * (own.items + (layout.is_partitioned ? 0 : own.users / (are_apart ? workers : 1)));
  return sum + device_exchange_bytes(job, layout, workers);
}

/// Returns the fewest workers with which the job can change to the replicated layout, or `kNoRank` if it cannot. During
/// the change, a worker holds one more copy of the training state.
Rank min_workers_to_replicate(WorkerMemory job, const ShardedOptions& from, Rank workers, const auto& has_room) {
  if (!level_follows_layout(job.config, job.options)) return kNoRank;
  job.config = with_replicated_layout(job.config);
  const ShardedOptions to = predicted_job_layout(job, std::max(workers, 2U), false);
  std::uint64_t state = 0;
  for (const RowIndex rows : {job.shape.users, job.shape.items})
    state += (job.options.stop_after > 0 ? 2 : 1) * FactorTable::bytes({rows, job.shape.rank, job.shape.biases});
  Rank least = kNoRank;
  while (workers > 0 && has_room(to, workers, state + std::max(job.bytes(from, workers), job.bytes(to, workers))))
    least = workers--;
  return least;
}

/// Returns advice on the changes that would let a job of `workers` fit into `room` bytes each.
std::string suggest_memory_remedies(const WorkerMemory& job, Rank workers, std::uint64_t room) {
  std::vector<std::string> ways;
  WorkerMemory other = job;
  other.min_workers = 0;
  if (const std::optional<Rank> enough = other.fewest_workers(room); enough && *enough > workers) {
    ways.push_back(fmt::format("use at least {} workers with this much memory each{}", *enough,
                               job.min_workers > 0 ? " and without --min-ranks" : ""));
  }
  room -= room / 50;
  other.is_elastic = false;
  if (job.is_elastic && job_fits_in_memory(other, workers, room)) {
    ways.emplace_back("launch with --max-restarts 0 and without --min-ranks (losing a worker then ends the job)");
  }
  if (!job.layout_for(workers, room).is_partitioned) {
    std::string change = obstacle_to_partitioning(job.config, job.options, workers);
    if (job.config.replication.layout == "replicated") {
      change = R"(remove replication.layout = "replicated")" + (change.empty() ? "" : " and " + change);
    }
    ways.push_back("partition the users, so that each worker holds only its own: " + change);
  }
  if (!job.config.model.warm_start.empty()) {  // A warm start fixes the number of factors.
    return ways.empty() ? "use less data," : fmt::format("{}", fmt::join(ways, ", or "));
  }
  other = job;
  while (other.shape.rank > 1 && !job_fits_in_memory(other, workers, room)) other.options.rank = --other.shape.rank;
  ways.push_back(job_fits_in_memory(other, workers, room) ? fmt::format("lower model.rank to {}", other.shape.rank)
                                                          : "lower model.rank and use less data,");
  return fmt::format("{}", fmt::join(ways, ", or "));
}

}  // namespace

bool needs_all_items(const Config& config, const LoadedData& data) {
  return !data.features.empty() || config.model.uses_times() || data.cold_test.is_there() ||
         (!config.output.publish_if.empty() && data.test.is_there());
}

std::uint64_t predict_sampling_bytes(const MemoryShape& shape) {
  const std::uint64_t rows = std::uint64_t{std::min(shape.users, kSampledRows)} + std::min(shape.items, kSampledRows);
  const std::uint64_t bytes = rows * (shape.rank + (shape.biases ? 1 : 0)) * sizeof(float);
  return (most_samples(bytes) + 1) * bytes;  // Comparing the samples takes one more copy.
}

WorkerMemory::WorkerMemory(Config its_config, TrainOptions its_options, const LoadedData& its_data, unsigned threads)
    : config(std::move(its_config)),
      options(std::move(its_options)),
      data(&its_data),
      shape(memory_shape(options, its_data.train, threads)),
      comparison_bytes(predict_comparison_bytes(config, shape)) {
  shape.gathers_bf16 = gathers_bf16_on_cpu(config.compute);
}

std::uint64_t WorkerMemory::bytes(const ShardedOptions& layout, Rank workers) const {
  return WorkerSizes(*this, layout, workers).total() + data->features.fitting_bytes(options);
}

MemoryShape WorkerMemory::backend_shape(const ShardedOptions& layout, Rank workers) const {
  MemoryShape own = trained_shape(shape, layout);
  own.entries = (own.entries + workers - 1) / workers;
  own.sums_systems = own.sums_systems || layout.collective == Collective::kGrams;
  // Asynchronous workers keep global row numbers, because blocks change hands while they train.
  if (layout.is_partitioned && !layout.only_concludes)
    own.all_users = std::exchange(own.users, (own.users - 1) / workers + 1);
  return own;
}

std::uint64_t WorkerMemory::required_bytes(const ShardedOptions& layout, Rank workers) const {
  const std::uint64_t shrunk = min_workers > 0 && min_workers < workers ? bytes(layout, min_workers) : 0;
  return std::max(bytes(layout, workers), shrunk - std::min(shrunk, freed_bytes));
}

ShardedOptions WorkerMemory::layout_for(Rank workers, std::uint64_t room) const {
  ShardedOptions layout = predicted_job_layout(*this, workers, false);
  return required_bytes(layout, workers) <= room ? layout : predicted_job_layout(*this, workers, true);
}

std::uint64_t WorkerMemory::least_gpu_bytes(Rank workers) const {
  if (workers == 0)
    return gpu_training_bytes(config.compute, shape) + priors_device_bytes(options, shape.users, shape.items);
  const ShardedOptions layout = predicted_job_layout(*this, workers, true);
  return gpu_training_bytes(config.compute, backend_shape(layout, workers)) +
         extra_device_bytes(*this, layout, workers);
}

std::optional<Rank> WorkerMemory::fewest_workers(std::uint64_t room) const {
  room -= room / 50;  // Leave a margin of 2 %, because the next run may have less memory.
  for (Rank workers = 2; workers <= kBlocksPerTable; ++workers) {
    if (job_fits_in_memory(*this, workers, room)) return workers;
  }
  return std::nullopt;
}

MemoryCheckResult require_rank_memory(const Config& config, const TrainOptions& options, const LoadedData& data,
                                      Engine& engine, const JobEnvironment& job, unsigned local_ranks,
                                      double gpu_link) {
  const Rank workers = job.world_size;
  WorkerMemory memory(config, options, data, engine.pool().size());
  memory.gpu_link = gpu_link;
  const std::string what = fmt::format("training {} users and {} items at rank {}", memory.shape.users,
                                       memory.shape.items, memory.shape.rank);
  const auto fits_device = [&](const ShardedOptions& layout, Rank count) {
    const MemoryShape own = memory.backend_shape(layout, count);
    return engine.has_room_for(own, extra_device_bytes(memory, layout, count));
  };
  const Rank fewest = job.fewest_ranks > 0 ? std::min(job.fewest_ranks, workers) : workers;
  const std::string shrunk = fmt::format("with only the {} workers that --min-ranks allows, {}", fewest, what);
  const bool is_device_short = !fits_device(predicted_job_layout(memory, workers, false), fewest);
  const ShardedOptions on_device = predicted_job_layout(memory, workers, is_device_short);
  const MemoryShape largest = memory.backend_shape(on_device, fewest);
  engine.settle_for(largest, fewest < workers ? shrunk : what, extra_device_bytes(memory, on_device, fewest),
                    {.has_features = priors_device_bytes(options, 1, 1) > 0, .is_job = true});
  memory.is_cuda = engine.backend().name() == "cuda";
  if (!memory.is_cuda) memory.gpu_link = 0.0;
  memory.is_elastic = job.min_ranks > 0;
  data.train.drop_pages();
  // If the whole job is on this machine, the memory of a lost worker is free for the others.
  const auto budget_of = [&](Rank count) {
    return MemoryBudget{.configured_bytes = config.compute.memory_limit_bytes,
                        .ranks = local_ranks == workers ? count : local_ranks};
  };
  const std::uint64_t room = memory_left(budget_of(workers));
  memory.min_workers = job.fewest_ranks;
  memory.freed_bytes = std::max(memory_left(budget_of(fewest)), room) - room;
  const ShardedOptions layout = memory.is_cuda && is_device_short ? on_device : memory.layout_for(workers, room);
  if (const std::uint64_t need = memory.bytes(layout, workers); need > room) {
    const std::uint64_t required = memory.required_bytes(layout, workers);
    throw memory_error(required, room, budget_of(workers), required > need ? shrunk : what,
                       suggest_memory_remedies(memory, workers, room));
  }
  const auto has_room = [&](const ShardedOptions& wanted, Rank count, std::uint64_t host_bytes) {
    return host_bytes <= memory_left(budget_of(count)) && fits_device(wanted, count);
  };
  Rank least = workers;
  while (least > 1 && has_room(layout, least - 1, memory.bytes(layout, least - 1))) --least;
  if (fewest < least) {
    throw memory_error(memory.bytes(layout, fewest), memory_left(budget_of(fewest)), budget_of(fewest), shrunk,
                       fmt::format("raise --min-ranks to {}", least));
  }
  const bool lacks_memory = layout.is_partitioned && !predicted_job_layout(memory, workers, false).is_partitioned;
  return {memory, resident_bytes(), lacks_memory, least, min_workers_to_replicate(memory, layout, workers, has_room)};
}

}  // namespace concerto
