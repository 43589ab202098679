// Derives the blocks, rounds and schedule of synchronous training from its options (see sharded.hpp).
#include <algorithm>
#include <numeric>

#include "cluster/sync/sharded.hpp"
#include "cluster/sync/sharded_way.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto {

ShardPlan shard_plan(const Dataset& data, const TrainOptions& options, const ShardedOptions& sharding) {
  const RowLengths users = data.lengths(sharding.model_side(Side::kUsers));
  const RowLengths items = data.lengths(sharding.model_side(Side::kItems));
  std::vector<Lineup> lineups = sharding.lineups;
  if (lineups.empty()) {
    Lineup& all = lineups.emplace_back(sharding.ranks);
    std::iota(all.begin(), all.end(), Rank{0});
  }
  // SGD users are placed as in asynchronous training, because this plan may have to finish an asynchronous run.
  const WorkModel work = make_row_solver(options)->work_model();
  if (!sharding.is_partitioned || !options.traits().solves_rows)
    return plan_shards_after(users, items, work, lineups, sharding.rounds);
  return plan_ranges_after(users, items, work, lineups, sharding.rounds, sharding.leases);
}

std::uint32_t best_rounds(const TrainOptions& options, const RowLengths& users, const RowLengths& items, Rank ranks) {
  constexpr double kLeastWork = 2.5e8;  // Enough multiply-adds to justify a step. They take a few ms on one core.
  constexpr double kLeastBytes = 2e6;   // Enough bytes of rows to justify a step. They take a few ms at 1 to 10 Gbit/s.
  constexpr double kFewest = 4;
  constexpr double kMost = 16;
  const WorkModel work = make_row_solver(options)->work_model();
  const double rows = (static_cast<double>(users.rows) + items.rows) / 2;
  const double sweep = work.per_entry * static_cast<double>(users.entries()) + work.per_row * rows;
  const double bytes = rows * options.rank * sizeof(float);
  const double steps = std::max(sweep / kLeastWork, bytes / kLeastBytes) / ranks;
  return static_cast<std::uint32_t>(std::clamp(steps, kFewest, kMost));
}

Rotation rotation_of(const TrainOptions& options, const ShardedOptions& sharding) {
  return {sharding.ranks, kPartsPerRank, options.seed};
}

NodeOptions node_options(const TrainOptions& options, const ShardedOptions& sharding) {
  NodeOptions node;
  node.rank = sharding.rank;
  node.ranks = sharding.ranks;
  node.epochs = options.epochs;
  node.rounds = sharding.rounds;
  node.rotation = rotation_of(options, sharding);
  node.schedule = !options.traits().solves_rows                 ? ScheduleKind::kRotating
                  : sharding.collective != Collective::kFactors ? ScheduleKind::kSumming
                                                                : ScheduleKind::kAlternating;
  if (node.schedule != ScheduleKind::kSumming) return node;
  node.item_rounds = summing_rounds(options, sharding);
  node.first_side = sharding.model_side(Side::kItems);
  return node;
}

}  // namespace concerto
