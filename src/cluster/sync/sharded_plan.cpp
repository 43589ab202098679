// Derives the blocks, rounds and schedule of a job from its options (see sharded.hpp).
#include <algorithm>
#include <numeric>

#include <fmt/format.h>

#include "cluster/sync/sharded.hpp"
#include "train/solvers/row_solver.hpp"

namespace concerto {
namespace {

std::uint32_t full_epochs(const TrainOptions& options, const ShardedOptions& sharding) {
  constexpr std::uint32_t kLeastEpochsToCatchUp = 8;
  // An epoch with skipped rows can score worse than the one before, which early stopping would take for overfitting.
  if (options.stop_after > 0) return options.epochs;
  // Rows that keep a normally distributed start mislead their readers. Replicas may start with different values.
  const std::unique_ptr<RowSolver> solver = make_row_solver(options);
  const bool may_skip_first = solver->starts_positive() && !options.is_warm && sharding.is_partitioned &&
                              options.epochs >= kLeastEpochsToCatchUp;
  return std::max(solver->full_sweep_epochs(), may_skip_first ? 0U : 1U);
}

}  // namespace

ShardPlan shard_plan(const Dataset& data, const TrainOptions& options, const ShardedOptions& sharding) {
  std::vector<Lineup> lineups = sharding.lineups;
  if (lineups.empty()) {
    Lineup& all = lineups.emplace_back(sharding.ranks);
    std::iota(all.begin(), all.end(), Rank{0});
  }
  const auto place = [&](Side side) {
    Placement how{data.lengths(side), make_row_solver(options)->work_model(),
                  sharding.is_leased || (sharding.is_partitioned && options.traits().solves_rows)};
    // The work for a wide row's interactions falls to the owners of the other side, and narrow rows differ little.
    if (side != sharding.home && sharding.has_wide_rows()) how.work.per_entry = 0.0;
    return how;
  };
  return plan_shards_after(place(Side::kUsers), place(Side::kItems), lineups, sharding.rounds, sharding.leases);
}

std::string describe_wide_rows(const ShardedOptions& layout) {
  const std::string_view side = side_name(other_side(layout.home));
  return layout.wide_above == 0 ? fmt::format("all {}", side)
                                : fmt::format("{} with more than {} interactions", side, layout.wide_above);
}

std::uint32_t best_rounds(const TrainOptions& options, RowIndex users, RowIndex items, EntryIndex entries, Rank ranks) {
  constexpr double kLeastWork = 2.5e8;  // Enough multiply-adds to justify a step. They take a few ms on one core.
  constexpr double kLeastBytes = 2e6;   // Enough bytes of rows to justify a step. They take a few ms at 1 to 10 Gbit/s.
  constexpr double kFewest = 4;
  constexpr double kMost = 16;
  const WorkModel work = make_row_solver(options)->work_model();
  const double rows = (static_cast<double>(users) + items) / 2;
  const double sweep = work.per_entry * static_cast<double>(entries) + work.per_row * rows;
  const double bytes = rows * options.rank * sizeof(float);
  const double steps = std::max(sweep / kLeastWork, bytes / kLeastBytes) / ranks;
  return static_cast<std::uint32_t>(std::clamp(steps, kFewest, kMost));
}

DeadlineOptions deadline_options(DeadlineOptions deadlines, const TrainOptions& options,
                                 const ShardedOptions& sharding) {
  // More rows than this arrive in many small rounds, so few of them are left to install at the end of a sweep.
  constexpr std::uint64_t kPostponedBytes = std::uint64_t{4} << 20U;
  constexpr double kBatchWork = 4e8;  // One core takes about 10 ms for it.
  deadlines.full_epochs = full_epochs(options, sharding);
  deadlines.stops_by_loss = options.tolerance > 0.0;
  // The loss and the mirrors that are kept for a recovery must not need the users of the last sweep.
  deadlines.postponed_bytes = sharding.is_partitioned && sharding.home == Side::kUsers ? kPostponedBytes : 0;
  // 8-bit changes are meant for thin links, which must begin to send early.
  deadlines.batch_work = sharding.is_on_gpus || sharding.sends_changes ? 0.0 : kBatchWork;
  return deadlines;
}

NodeOptions node_options(const TrainOptions& options, const ShardedOptions& sharding) {
  return {sharding.rank, sharding.ranks, options.epochs, options.traits().solves_rows};
}

}  // namespace concerto
