// Prediction of memory from shapes and the number of ranks.
#include "cluster/run/rank_memory.hpp"

#include <algorithm>

#include "concerto/model/factors.hpp"
#include "concerto/train/collective.hpp"
#include "concerto/train/sharded.hpp"

#include "cluster/metrics/consistency_index.hpp"
#include "setup/train_options.hpp"
#include "setup/training_memory.hpp"

namespace concerto {

std::uint64_t predict_share_bytes(const MemoryShape& shape, std::uint32_t ranks) {
  const std::uint64_t rows = std::uint64_t{shape.users} + shape.items;
  const std::uint64_t entries = 2 * shape.entries * (shape.values ? 8 : 4) / ranks;
  std::uint64_t bytes =
      entries + rows * sizeof(EntryIndex) + rows * (shape.rank + (shape.biases ? 1 : 0)) * sizeof(float);
  if (shape.solver == MemoryShape::Solver::kSgd) {
    const std::uint64_t parts = std::uint64_t{kPartsPerRank} * ranks;
    bytes += entries + (parts + 1) * rows * sizeof(EntryIndex);  // offsets of each part, and counts of whole rows
  }
  return bytes;
}

std::uint64_t predict_asynchronous_bytes(const MemoryShape& shape, std::uint32_t ranks) {
  const std::uint64_t entries = shape.entries * (shape.values ? 8 : 4) / ranks;
  const std::uint64_t offsets = (std::uint64_t{shape.users} + shape.items) * sizeof(EntryIndex);
  if (shape.solver != MemoryShape::Solver::kSgd) return entries + offsets;
  constexpr std::uint64_t kGrids = 16;
  return entries + kGrids * offsets + 2 * FactorTable::bytes({shape.items, shape.rank, shape.biases});
}

std::uint64_t predict_sampling_bytes(const MemoryShape& shape) {
  const std::uint64_t rows = std::uint64_t{std::min(shape.users, kSampledRows)} + std::min(shape.items, kSampledRows);
  const std::uint64_t bytes = rows * (shape.rank + (shape.biases ? 1 : 0)) * sizeof(float);
  return (most_samples(bytes) + 1) * bytes;  // one more where they are compared
}

std::uint64_t predict_rank_bytes(const Config& config, const MemoryShape& shape, Rank ranks) {
  if (ranks == 0) return 0;
  std::uint64_t bytes = predict_share_bytes(shape, ranks);
  const std::uint64_t users = FactorTable::bytes({shape.users, shape.rank, shape.biases});
  const std::uint64_t items = FactorTable::bytes({shape.items, shape.rank, shape.biases});
  if (ranks > 1) {
    // In case a rank is lost: the last complete epoch, unless the best one is kept anyway, and the entries of another's
    // users.
    if (config.solver.stop_after == 0) bytes += users + items;
    bytes += shape.entries * (shape.values ? 8 : 4) / ranks;
    // Users on their way to a first rank that writes snapshots alone.
    const bool may_be_apart = shape.sums_systems || shape.solver == MemoryShape::Solver::kSgd;
    if (may_be_apart && !config.output.snapshots.empty())
      bytes += (users + users / ranks) * (config.solver.stop_after > 0 ? 2 : 1);
  }
  if (!config.replication.is_asynchronous()) return bytes;
  bytes += predict_asynchronous_bytes(shape, ranks);
  // The best epoch, three that wait for their records, and one that is being measured.
  if (config.solver.stop_after > 0) bytes += 5 * (items + users / ranks);
  if (config.replication.sample_seconds > 0.0) bytes += predict_sampling_bytes(shape);
  return bytes;
}

std::uint64_t predict_elastic_bytes(const Config& config, const MemoryShape& shape, Rank ranks) {
  const bool keeps_best = config.solver.stop_after > 0;
  if (ranks == 1 && !keeps_best) {  // the last complete epoch, as on several
    return FactorTable::bytes({shape.users, shape.rank, shape.biases}) +
           FactorTable::bytes({shape.items, shape.rank, shape.biases});
  }
  const bool is_sgd = shape.solver == MemoryShape::Solver::kSgd;
  if (ranks <= 1 || config.replication.is_asynchronous() || !(is_sgd || shape.sums_systems)) return 0;
  const std::uint64_t shares = is_sgd ? std::min<std::uint64_t>(config.replication.replicas, ranks) : 0;
  const std::uint64_t rows = shape.items + shares * shape.users / ranks;
  return (keeps_best ? 3 : 2) * rows * (shape.rank + (shape.biases ? 1 : 0) + (is_sgd ? 1 : 0)) * sizeof(float);
}

void require_rank_memory(const Config& config, const TrainOptions& options, const Dataset& data, Engine& engine,
                         Rank ranks, unsigned local_ranks, bool is_elastic) {
  MemoryShape shape = memory_shape(options, data, engine.pool().size());
  shape.sums_systems = ranks > 1 && options.solver == SolverKind::kAls && config.replication.collective != "factors";
  const CollectiveWish left_to_choose{CollectiveWish::Kind::kAuto, config.compute.deterministic};
  const bool will_sum = shape.sums_systems && (config.replication.collective == "grams" ||
                                               choose_collective(shape.users, shape.items, options, ranks,
                                                                 left_to_choose) == Collective::kGrams);
  const auto elastic_bytes = [&](MemoryShape one) {
    one.sums_systems = will_sum;
    return is_elastic ? predict_elastic_bytes(config, one, ranks) : 0;
  };
  const auto rank_bytes = [&](const MemoryShape& one) {
    return predict_rank_bytes(config, one, ranks) + elastic_bytes(one);
  };
  require_training_memory(config, shape, engine, rank_bytes, local_ranks, elastic_bytes(shape));
}

}  // namespace concerto
