// What several ways share: solving own rows.
#include "cluster/sync/sharded_way.hpp"

#include <algorithm>

#include "base/check.hpp"

namespace concerto {

std::vector<PartialGather> ShardedWay::partials(const StepId&) {
  CONCERTO_CHECK(false, "this way moves no partial systems");
  return {};
}
void ShardedWay::solve_systems(const StepId&) {
  CONCERTO_CHECK(false, "this way moves no partial systems");
}
std::span<std::byte> ShardedWay::block(const BlockPass&) {
  CONCERTO_CHECK(false, "this way passes no blocks");
  return {};
}
void ShardedWay::install_block(const BlockPass&) {
  CONCERTO_CHECK(false, "this way passes no blocks");
}

std::uint32_t rounds_in_place(RowIndex rows, Rank workers) {
  constexpr RowIndex kRowsOfLaunch = 6144;  // The largest GPUs solve about 1,600 rows at a time.
  return std::clamp<RowIndex>(rows / workers / kRowsOfLaunch, 1, kMostRoundsInPlace);
}

std::uint32_t ShardedWay::rounds_of(Side side) const {
  return run_.is_in_place() ? rounds_in_place(run_.plan.of(side).rows, run_.sharding.ranks) : run_.sharding.rounds;
}

/// In place, the rounds of a worker have equal numbers of rows, so that an all-gather needs little padding.
void ShardedWay::deal(Side side) {
  if (!run_.is_in_place()) return;
  TableShards& dealt = in_place_[static_cast<std::size_t>(side)] = run_.plan.of(side);
  const std::uint32_t rounds = rounds_of(side);
  const auto due_rows = [&](std::size_t b) { return dealt.rounds[b] < run_.plan.rounds ? dealt.blocks[b].size() : 0; };
  std::vector<std::uint64_t> total(run_.sharding.ranks);
  std::vector<std::uint64_t> before(run_.sharding.ranks);
  for (std::size_t b = 0; b < dealt.blocks.size(); ++b) total[dealt.owners[b]] += due_rows(b);
  for (std::size_t b = 0; b < dealt.blocks.size(); ++b) {
    const Rank owner = dealt.owners[b];
    const RowIndex rows = due_rows(b);
    dealt.rounds[b] =
        rows == 0 ? rounds : static_cast<std::uint32_t>((before[owner] + rows / 2) * rounds / total[owner]);
    before[owner] += rows;
  }
}

const TableShards& ShardedWay::shards(Side side) const {
  return run_.is_in_place() ? in_place_[static_cast<std::size_t>(side)] : run_.plan.of(side);
}

void ShardedWay::solve_round(const StepId& step, RowSweep& sweep) {
  TrainedTable& mine = run_.table(step.side);
  const double most_work = run_.backend.work_per_second();
  const WorkModel model = run_.solver()->work_model();
  const std::vector<RowRange> all = calls_of_round(shards(step.side), run_.sharding.rank, step.round, most_work);
  for (std::span<const RowRange> rest = all; !rest.empty();) {
    std::size_t count = 0;
    double work = 0.0;
    do {  // A GPU solves scattered ranges in one launch.
      const RowRange rows = mine.numbers.local(rest[count++]);
      work += model.per_entry * static_cast<double>(mine.entries.offsets[rows.end] - mine.entries.offsets[rows.begin]) +
              model.per_row * rows.size();
    } while (run_.device != nullptr && count < rest.size() && work < most_work);
    run_.solve(sweep, step.side, rest.first(count), run_.momentum);
    for (const RowRange rows : rest.first(count)) {
      run_.note_solved(step.side, rows);
      mine.stamp(rows, step.epoch);
      run_.advance(rows.size());
    }
    run_.pace(work);
    rest = rest.subspan(count);
  }
}

void ShardedWay::settle_users(RowSweep& sweep) {
  for (const RowRange rows : run_.users.own) {
    run_.solve(sweep, Side::kUsers, {&rows, 1}, 0.0);
    if (run_.device != nullptr) run_.device->finish();
    run_.users.read_solved(rows);
    run_.advance(rows.size());
  }
}

std::vector<TableRows> ShardedWay::own_rows_of_round(const StepId& step) const {
  std::vector<TableRows> own;
  for (const RowRange rows : rows_of_round(shards(step.side), run_.sharding.rank, step.round)) {
    own.push_back({step.side, rows});
  }
  return own;
}

}  // namespace concerto
