// Predicts a worker's memory from the dimensions of the problem, the layout and the number of workers.
#include "cluster/run/sizing/rank_memory.hpp"

#include <algorithm>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cluster/run/sizing/layout.hpp"
#include "cluster/sync/sharded.hpp"
#include "compute/backends.hpp"
#include "config/train_options.hpp"
#include "machine/machine.hpp"
#include "machine/memory.hpp"
#include "run/finishing.hpp"
#include "train/epoch_measures.hpp"
#include "train/features/row_priors.hpp"
#include "train/spread_rows.hpp"

namespace concerto {
namespace {

/// Returns the number of grids (partitions of its ratings into blocks) that an SGD worker keeps.
std::uint64_t sgd_grid_count(Rank workers) {
  return std::uint64_t{kPartsPerRank} * workers;
}

/// Returns the shape in which "users" are the home side.
MemoryShape trained_shape(MemoryShape shape, const ShardedOptions& layout) {
  if (layout.home == Side::kItems) std::swap(shape.users, shape.items);
  return shape;
}

bool has_mirrors(const WorkerMemory& job, const ShardedOptions& layout) {
  return layout.is_partitioned && job.options.traits().solves_rows;
}

/// The rows that a worker holds besides its own and the whole matrices, if its solver solves rows.
struct CopiedRows {
  CopiedRows(const WorkerMemory& job, const ShardedOptions& layout, Rank workers) {
    if (!job.options.traits().solves_rows) return;
    constexpr double kUnevenness = 1.05;
    const MemoryShape shape = trained_shape(job.shape, layout);
    const std::unique_ptr<RowSolver> solver = make_row_solver(job.options);
    const Traffic traffic = predict_traffic(job.degrees, job.options, layout, workers);
    const auto rows = [](double expected, RowIndex all) {
      return std::min<std::uint64_t>(all, static_cast<std::uint64_t>(kUnevenness * expected));
    };
    wide = rows(traffic.wide_rows, shape.items);
    // A round has an outgoing and an incoming array. On a CPU, the first and last rounds are short.
    const auto per_round = [&](double mirrors, Side side) {
      const std::uint32_t rounds = layout.rounds_of(side);
      if (layout.fetch_rounds > 0) return mirrors;
      return mirrors / std::max(kRoundsInFlight, rounds - std::min(rounds, layout.is_on_gpus ? 0U : 2U));
    };
    const double narrow = traffic.other_mirrors - (layout.fetch_rounds > 0 ? 0.0 : traffic.wide_rows);
    const double round =
        std::max(per_round(traffic.home_mirrors, layout.home), per_round(narrow, other_side(layout.home)));
    const double arrays = layout.is_partitioned ? 2.0 : (workers > 1 ? 1.0 + 1.0 / workers : 0.0);
    // A tile has its sums, those that come in, and for conjugate gradient a few vectors.
    const std::uint64_t floats =
        layout.sums_systems ? 2 * solver->sum_floats_per_item() : (shape.biases ? 7 : 4) * std::size_t{shape.rank};
    const std::uint64_t tile =
        wide / std::max(kRoundsInFlight, layout.wide_tiles) * (floats + 4 * floats / workers) / shape.rank;
    in_flight = kRoundsInFlight * std::max(tile, static_cast<std::uint64_t>(kUnevenness * arrays * round));
    if (!layout.is_partitioned && !layout.has_wide_rows()) return;
    // They take room behind both tables of mirrors, and in their own table and its buffer.
    samples = 4 * std::uint64_t{solver->most_sampled_rows(std::max(shape.users, shape.items))};
    if (!layout.is_partitioned) return;
    home = rows(traffic.home_mirrors, shape.users);
    other = rows(traffic.other_mirrors, shape.items);
    listed = (home + other) * std::max(layout.fetch_rounds, 1U) + 2 * wide;
    lasting = layout.fetch_rounds > 0 ? wide : other;
    has_all_items = layout.home == Side::kUsers && layout.fetch_rounds == 0 && other == shape.items;
  }

  [[nodiscard]] std::uint64_t in_tables() const { return home + other + wide + samples; }
  [[nodiscard]] std::uint64_t all() const { return in_tables() + in_flight; }

  std::uint64_t home = 0;  ///< Mirrors of the home side.
  std::uint64_t other = 0;
  std::uint64_t wide = 0;
  std::uint64_t in_flight = 0;  ///< The buffers of rounds and tiles, in rows.
  std::uint64_t samples = 0;
  std::uint64_t listed = 0;   ///< The length of the lists of routes.
  std::uint64_t lasting = 0;  ///< Those that are copied for a recovery.
  bool has_all_items = false;
};

/// Returns the rows that a worker needs to evaluate with partitioned items: a batch, and its buffer.
std::uint64_t rows_for_metrics(const WorkerMemory& job, const ShardedOptions& layout, const CopiedRows& copied) {
  const bool are_partitioned = has_mirrors(job, layout) || (layout.is_partitioned && layout.home == Side::kItems);
  const bool evaluates = job.data->test.is_there() || job.data->validation.is_there();
  return are_partitioned && evaluates && !copied.has_all_items
             ? 3 * std::uint64_t{job.shape.items} / layout.item_batches
             : 0;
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
        offsets_(std::uint64_t{shape_.users} * sizeof(EntryIndex)),
        copied_(job, layout, workers) {}

  [[nodiscard]] std::uint64_t total() const {
    constexpr std::uint64_t kConnectionsAndThreads = std::uint64_t{20} << 20U;
    const bool has_snapshots = !job_->config.output.snapshots.empty();
    const std::uint64_t snapshot = has_snapshots ? (keeps_best_ ? 2 : 1) * per_worker(users_ + items_) : 0;
    const std::uint64_t warm = predict_warm_start_bytes(job_->config, job_->shape, std::max(workers_, 1U));
    const std::uint64_t training = interaction_bytes() + recovery_bytes() + factor_bytes() + queue_bytes();
    return kConnectionsAndThreads + backend_working_bytes() + snapshot + warm + std::max(training, finishing_bytes());
  }

 private:
  [[nodiscard]] std::uint64_t per_worker(std::uint64_t all) const { return all / std::max(workers_, 1U); }
  [[nodiscard]] std::uint64_t bytes_of(std::uint64_t rows) const {
    return rows * FactorTable::bytes({1, shape_.rank, shape_.biases});
  }
  [[nodiscard]] std::uint64_t own_bytes() const {
    return (layout_->is_partitioned ? per_worker(users_) : users_) +
           (has_mirrors(*job_, *layout_) ? per_worker(items_) : items_);
  }
  [[nodiscard]] std::uint64_t replicas() const { return std::clamp(job_->config.replication.replicas, 1U, workers_); }

  /// Returns the size of the row offsets in a sparse matrix of this worker's users. On the CPU, the offsets also cover
  /// other workers' rows that lie in between. Once blocks have changed owners, that may be nearly all rows.
  [[nodiscard]] std::uint64_t row_offset_bytes() const {
    const bool are_contiguous = !is_sgd_ && !job_->is_elastic;
    const bool are_local = layout_->is_partitioned && (job_->is_cuda || are_contiguous);
    return are_local ? per_worker(offsets_) : offsets_;
  }

  [[nodiscard]] std::uint64_t interaction_bytes() const {
    const std::uint64_t bytes = shape_.values ? 8 : 4;
    const std::uint64_t copies = layout_->is_partitioned && is_sgd_ ? 1 : 2;
    std::uint64_t sum =
        row_offset_bytes() + copies * per_worker(shape_.entries * bytes) + 32 * std::uint64_t{shape_.items};
    if (has_mirrors(*job_, *layout_)) sum += row_offset_bytes() + 3 * sizeof(RowIndex) * copied_.listed;
    // Rankings need the interactions of the own users with their original columns, and a list for each user.
    if (rows_for_metrics(*job_, *layout_, copied_) > 0 && ranks_items(job_->options))
      sum += row_offset_bytes() + per_worker(shape_.entries * bytes + std::uint64_t{job_->shape.users} * 160);
    for (const SharedHeldOut* part : {&job_->data->test, &job_->data->validation}) {
      if (part->is_there()) sum += row_offset_bytes() + per_worker(part->facts().entries() * bytes);
    }
    return sum;
  }

  /// Returns the memory needed after training. The worker releases its share of the interactions, and then reads its
  /// users again with their timestamps.
  [[nodiscard]] std::uint64_t finishing_bytes() const {
    const Config& config = job_->config;
    const auto [users, items] = layout_->home == Side::kItems ? std::pair(items_, users_) : std::pair(users_, items_);
    const bool has_times = config.model.uses_times() || (job_->data->has_read_times && shape_.is_implicit);
    std::uint64_t sum =
        own_bytes() + bytes_of(copied_.lasting) + job_->comparison_bytes.of_worker(std::max(workers_, 1U));
    sum += per_worker(2 * offsets_ + shape_.entries * ((shape_.values ? 8 : 4) + (has_times ? 16 : 0)));
    if (has_times && config.model.repeats) sum += per_worker(4 * shape_.entries + 24 * job_->data->merging.merged);
    sum += per_worker(24 * std::max(job_->data->test.facts().entries(), job_->data->validation.facts().entries()));
    // This is room to solve lost rows, and later for the model's own copy of its items.
    const bool are_items_spread = layout_->partitions(Side::kItems, !is_sgd_);
    const std::uint64_t own_items = are_items_spread ? per_worker(items) : items;
    sum += own_items;
    const bool alters_rows = finishing_alters_rows(config, job_->data->features);
    if (!alters_rows && !job_->data->test.is_there() && job_->data->test_visits.empty()) return sum;
    constexpr std::uint64_t kBytesOfItem = 48;  // Its counts, its trend, and its places in the baselines.
    const RowIndex all_items = job_->shape.items;
    sum += kBytesOfItem * all_items;
    if (are_items_spread) {  // Batches of items visit a copy of the own users.
      const RowIndex batch = std::min(all_items, rows_of_fetch({all_items, shape_.rank}, std::max(workers_, 1U)));
      sum += 3 * bytes_of(batch) + per_worker(users);
    }
    if (alters_rows) sum += 2 * own_items;  // They are kept unadjusted too, and are copied to make room for cold rows.
    if (!layout_->partitions(Side::kUsers, !is_sgd_))
      sum += job_->data->features.regressed_bytes(Side::kUsers, job_->options);
    return sum + (config.model.recency > 0.0 ? per_worker(users) : 0);
  }

  /// Returns the extra memory needed after a worker is lost. A worker then reads its new, larger set of
  /// interactions while it still has the previous set.
  [[nodiscard]] std::uint64_t recovery_bytes() const {
    if (workers_ >= layout_->ranks) return 0;
    return offsets_ + per_worker(shape_.entries * (shape_.values ? 8 : 4));
  }

  [[nodiscard]] std::uint64_t backend_working_bytes() const {
    MemoryShape own = job_->backend_shape(*layout_, workers_);
    if (layout_->is_partitioned) own.users = static_cast<RowIndex>(per_worker(shape_.users));
    if (has_mirrors(*job_, *layout_)) own.items = static_cast<RowIndex>(copied_.other);
    const std::uint64_t backend = job_->is_cuda ? cuda_host_bytes(own) : cpu_working_bytes(own);
    if (!is_sgd_) return backend;
    // SGD keeps counts and learning rates for all users. A GPU also needs the counts of each grid, and the CPU a list
    // of each grid's rows.
    return backend + offsets_ / 2 + row_offset_bytes() + 4 * own.entries +
           (job_->is_cuda ? sgd_grid_count(workers_) * row_offset_bytes() : 0);
  }

  [[nodiscard]] std::uint64_t factor_bytes() const {
    constexpr std::uint64_t kCheapCopyBytes = std::uint64_t{32} << 20U;
    std::uint64_t sum = own_bytes() + bytes_of(copied_.all() + rows_for_metrics(*job_, *layout_, copied_));
    if (has_mirrors(*job_, *layout_)) {
      const std::uint64_t lasting = bytes_of(copied_.lasting);
      return sum + (keeps_best_ ? own_bytes() + lasting : (lasting <= kCheapCopyBytes ? lasting : 0));
    }
    if (keeps_best_ || workers_ > 1 || job_->is_elastic)
      sum += layout_->is_partitioned && !keeps_best_ ? items_ : own_bytes();
    if (!is_sgd_) return sum;
    sum += items_;  // The parts in flight.
    if (!job_->is_elastic || workers_ == 1) return sum;
    // The blocks that cannot be recomputed are saved for the last two epochs, and for the best one.
    return sum + (keeps_best_ ? 3 : 2) * (items_ + replicas() * per_worker(users_));
  }

  /// At a relaxed level, an owner keeps each worker's last sums. For a paused worker, the queues hold one version of
  /// the rows that are on their way to it, and on that worker of its mirrors.
  [[nodiscard]] std::uint64_t queue_bytes() const {
    const ReplicationConfig& replication = job_->config.replication;
    if (!replication.may_relax() || workers_ == 1 || layout_->fetch_rounds > 0) return 0;
    if (is_sgd_) return 2 * items_ + per_worker(users_);
    const std::uint64_t floats =
        layout_->sums_systems ? make_row_solver(job_->options)->sum_floats_per_item() : shape_.rank;
    const std::uint64_t rows = layout_->is_partitioned ? bytes_of(copied_.home + copied_.other) : users_ + items_;
    return copied_.wide * floats * sizeof(float) + (replication.precision == "int16" ? rows / 2 : rows);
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
  CopiedRows copied_;
};

/// Returns the first thrift from `least` on for which `bytes` is lowest.
Thrift least_thrift(Thrift least, const auto& bytes) {
  return std::ranges::min(std::views::iota(least, kMostThrift + 1), {}, bytes);
}

bool job_fits_in_memory(const WorkerMemory& job, Rank workers, std::uint64_t room) {
  return job.required_bytes(job.layout_for(workers, room), workers) <= room;
}

/// Returns the GPU memory needed beyond the two factor matrices and the interactions (in CSR and CSC form, or as one
/// SGD grid).
std::uint64_t extra_device_bytes(const WorkerMemory& job, const ShardedOptions& layout, Rank workers) {
  const MemoryShape own = job.backend_shape(layout, workers);
  const bool descends = !job.options.traits().solves_rows;
  const std::uint64_t row = (std::uint64_t{own.rank} + 2) * sizeof(float);
  const std::uint64_t rows = std::uint64_t{own.users} + own.items;
  std::uint64_t sum = descends ? (sgd_grid_count(workers) - 1) * sizeof(float) * rows : 0;
  const MemoryShape of_model = trained_shape(own, layout);
  sum += priors_device_bytes(job.options, of_model.users, of_model.items);
  const CopiedRows copied(job, layout, workers);
  // A table's rows are padded, and have a copy in 16 bits.
  const std::size_t factor = sizeof(float) + (job.config.compute.gather == "fp32" ? 0 : sizeof(std::uint16_t));
  const std::uint64_t table_row = FactorTable::padded(own.rank) * factor + sizeof(float);
  sum += table_row * (copied.in_tables() + rows_for_metrics(job, layout, copied));
  sum += row * copied.in_flight + 3 * sizeof(RowIndex) * copied.listed;
  if (descends) sum += 2 * row * own.items;  // The parts in flight.
  // Add a copy of the factors from the start of the epoch.
  return sum + row * (has_mirrors(job, layout) ? own.items + copied.lasting : rows);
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
  if (workers > 1 && !job.layout_for(workers, room).is_partitioned) {
    std::string change = obstacle_to_partitioning(job.config, job.options);
    if (job.config.replication.layout == "replicated") {
      change = R"(remove replication.layout = "replicated")" + (change.empty() ? "" : " and " + change);
    }
    ways.push_back("partition the factors, so that each worker holds only its own: " + change);
  }
  other = job;
  other.config.replication.level = "strong";
  if (job.config.replication.level != "strong" && job_fits_in_memory(other, workers, room))
    ways.emplace_back(R"(set replication.level = "strong", under which mirrors can be fetched in rounds)");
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

WorkerMemory::WorkerMemory(Config its_config, TrainOptions its_options, const LoadedData& its_data, unsigned threads)
    : config(std::move(its_config)),
      options(std::move(its_options)),
      data(&its_data),
      shape(memory_shape(options, its_data.train, threads)),
      degrees(its_data.train),
      comparison_bytes(predict_comparison_bytes(config, shape)) {
  shape.gathers_bf16 = gathers_bf16_on_cpu(config.compute);
}

std::uint64_t WorkerMemory::bytes(const ShardedOptions& layout, Rank workers) const {
  return WorkerSizes(*this, layout, workers).total() +
         data->features.fitting_bytes(options, has_mirrors(*this, layout) ? std::max(workers, 1U) : 1);
}

MemoryShape WorkerMemory::backend_shape(const ShardedOptions& layout, Rank workers) const {
  MemoryShape own = trained_shape(shape, layout);
  own.entries = (own.entries + workers - 1) / workers;
  own.sums_systems = own.sums_systems || (layout.has_wide_rows() && layout.sums_systems);
  if (layout.is_partitioned) own.all_users = std::exchange(own.users, (own.users - 1) / workers + 1);
  if (has_mirrors(*this, layout)) own.all_items = std::exchange(own.items, (own.items - 1) / workers + 1);
  return own;
}

std::uint64_t WorkerMemory::required_bytes(const ShardedOptions& layout, Rank workers) const {
  const std::uint64_t shrunk = min_workers > 0 && min_workers < workers ? bytes(layout, min_workers) : 0;
  return std::max(bytes(layout, workers), shrunk - std::min(shrunk, freed_bytes));
}

ShardedOptions WorkerMemory::layout_with(Rank workers, Thrift thrift) const {
  return job_layout(config, options, degrees, workers, thrift, gpu_link);
}

Thrift WorkerMemory::thrift_for(Rank workers, std::uint64_t room, Thrift least) const {
  return least_thrift(
      least, [&](Thrift thrift) { return std::max(room, required_bytes(layout_with(workers, thrift), workers)); });
}

ShardedOptions WorkerMemory::layout_for(Rank workers, std::uint64_t room) const {
  return layout_with(workers, thrift_for(workers, room));
}

std::uint64_t WorkerMemory::least_gpu_bytes(Rank workers) const {
  if (workers == 0)
    return gpu_training_bytes(config.compute, shape) + priors_device_bytes(options, shape.users, shape.items);
  const auto bytes_with = [&](Thrift thrift) {
    const ShardedOptions layout = layout_with(workers, thrift);
    return gpu_training_bytes(config.compute, backend_shape(layout, workers)) +
           extra_device_bytes(*this, layout, workers);
  };
  return bytes_with(least_thrift(0, bytes_with));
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
  Thrift for_device = 0;
  while (for_device < kMostThrift && !fits_device(memory.layout_with(workers, for_device), fewest)) ++for_device;
  const ShardedOptions on_device = memory.layout_with(workers, for_device);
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
  const Thrift thrift = memory.thrift_for(workers, room, memory.is_cuda ? for_device : 0);
  const ShardedOptions layout = memory.layout_with(workers, thrift);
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
  return {memory, resident_bytes(), thrift, least};
}

}  // namespace concerto
