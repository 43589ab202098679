// Assigns the blocks of both factor matrices to the workers of a job (see shards.hpp).
#include <algorithm>
#include <iterator>
#include <numeric>
#include <utility>

#include "base/check.hpp"
#include "cluster/placement/placement.hpp"
#include "train/shards.hpp"
#include "train/table_blocks.hpp"

namespace concerto {
namespace {

/// Gives each worker consecutive blocks of about equal work.
std::vector<Rank> place_in_ranges(std::span<const double> work, const Lineup& lineup) {
  const double total = std::accumulate(work.begin(), work.end(), 0.0);
  std::vector<Rank> owners;
  double before = 0.0;
  for (const double more : work) {
    const double share = total > 0.0 ? (before + more / 2) / total : 0.0;
    owners.push_back(
        lineup[std::min(lineup.size() - 1, static_cast<std::size_t>(share * static_cast<double>(lineup.size())))]);
    before += more;
  }
  return owners;
}

/// Gives all blocks of each departed worker to one joining worker, and returns the joining workers that are left over.
Lineup inherit_departed_blocks(const Lineup& departed, Lineup newcomers, std::vector<Rank>& owners) {
  for (const Rank rank : departed) {
    if (newcomers.empty()) break;
    std::ranges::replace(owners, rank, newcomers.back());
    newcomers.pop_back();
  }
  return newcomers;
}

/// Replays changes of the worker list. `owners` has the block owners under the first of the `lineups`. Returns the
/// final owners as positions in the last lineup, and adds to `moved` how many blocks each lineup moves. With
/// `keeps_ranges`, a worker that replaces another gets exactly that worker's blocks, so that no other worker needs more
/// memory meanwhile.
std::vector<Rank> replay_member_changes(std::span<const PlacedBlock> blocks, std::vector<Rank> owners,
                                        std::span<const Lineup> lineups, std::span<std::uint32_t> moved,
                                        bool keeps_ranges, std::span<const RangeLeases> leases) {
  for (std::size_t k = 1; k < lineups.size(); ++k) {
    if (k < leases.size() && !leases[k].empty()) {
      // `leases` has each worker's number of blocks. Scale these numbers, because the data of a refit may have a
      // different total.
      const std::size_t total = std::reduce(leases[k].begin(), leases[k].end());
      std::size_t given = 0;
      std::size_t block = 0;
      for (std::size_t place = 0; place < leases[k].size(); ++place) {
        const Rank holder = lineups[k].at(place);
        given += leases[k][place];
        while (block < given * owners.size() / total)
          moved[k] += std::exchange(owners.at(block++), holder) != holder ? 1 : 0;
      }
    }
    if (lineups[k] == lineups[k - 1]) continue;
    Lineup newcomers;
    std::ranges::set_difference(lineups[k], lineups[k - 1], std::back_inserter(newcomers));
    Lineup departed;
    std::ranges::set_difference(lineups[k - 1], lineups[k], std::back_inserter(departed));
    const std::vector<Rank> before = owners;
    if (keeps_ranges) newcomers = inherit_departed_blocks(departed, std::move(newcomers), owners);
    owners = place_after_change(blocks, lineups[k], owners, newcomers);
    for (std::size_t b = 0; b < owners.size(); ++b) moved[k] += owners[b] != before[b] ? 1 : 0;
  }
  const Lineup& last = lineups.back();
  for (Rank& owner : owners) owner = static_cast<Rank>(std::ranges::lower_bound(last, owner) - last.begin());
  return owners;
}

TableShards cut_and_place(const Placement& how, Side side, std::span<const Lineup> lineups,
                          std::span<const RangeLeases> leases, ShardPlan& plan) {
  const auto& [lengths, work, in_ranges] = how;
  if (!in_ranges) leases = {};
  TableShards shards = split_into_blocks(lengths, work);
  if (lengths.rows == 0) return shards;
  std::vector<PlacedBlock> placed;
  for (std::size_t b = 0; b < shards.blocks.size(); ++b) {
    const std::uint64_t chunk = shards.blocks[b].begin / chunk_rows(lengths.rows);
    placed.push_back({static_cast<std::uint64_t>(side) << 32 | chunk, shards.work[b]});
  }
  shards.owners = replay_member_changes(
      placed, in_ranges ? place_in_ranges(shards.work, lineups.front()) : place_blocks(placed, lineups.front()),
      lineups, plan.moved, in_ranges, leases);
  deal_rounds(shards, plan.ranks, plan.rounds);
  return shards;
}

}  // namespace

ShardPlan plan_shards_after(const Placement& users, const Placement& items, std::span<const Lineup> lineups,
                            std::uint32_t rounds, std::span<const RangeLeases> leases) {
  CONCERTO_CHECK(!lineups.empty() && !lineups.back().empty() && rounds > 0, "a run of no ranks or no rounds");
  ShardPlan plan;
  plan.ranks = static_cast<Rank>(lineups.back().size());
  plan.rounds = rounds;
  plan.moved.resize(lineups.size());
  plan.users = cut_and_place(users, Side::kUsers, lineups, leases, plan);
  plan.items = cut_and_place(items, Side::kItems, lineups, leases, plan);
  return plan;
}

}  // namespace concerto
