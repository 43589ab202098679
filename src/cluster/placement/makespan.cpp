// A local search that moves and swaps blocks to relieve the worker that finishes last (see makespan.hpp).
#include "cluster/placement/makespan.hpp"

#include <algorithm>
#include <cstddef>
#include <numeric>
#include <optional>
#include <utility>

namespace concerto {
namespace {

/// Within this factor of a perfectly even division, no move is worth the cost of the handover.
constexpr double kNearlyEven = 1.005;

class MakespanSearch {
 public:
  MakespanSearch(std::span<const double> weights, std::span<Rank> owners, std::span<const double> slowness)
      : weights_(weights), owners_(owners), slowness_(slowness), times_(finishing_times(weights, owners, slowness)) {}

  [[nodiscard]] Rank slowest_rank() const {
    return static_cast<Rank>(std::ranges::max_element(times_) - times_.begin());
  }
  [[nodiscard]] double finish_time(Rank rank) const { return times_[rank]; }

  /// Moves one block of `from` to the worker that would then finish first, provided that it would finish before `from`
  /// does now. Returns whether a block was moved.
  bool try_move_block(Rank from) {
    for (std::size_t b = owners_.size(); b-- > 0;) {
      if (owners_[b] != from) continue;
      Rank to = from;
      double soonest = times_[from];
      for (Rank r = 0; r < times_.size(); ++r) {
        if (slowness_[r] == 0.0 || time_with_block(r, weights_[b]) >= soonest) continue;
        to = r;
        soonest = time_with_block(r, weights_[b]);
      }
      if (to == from) continue;
      reassign_block(b, to);
      return true;
    }
    return false;
  }

  /// Makes the best swap of a block of `from` for a lighter block. Returns false if no swap helps.
  bool try_swap_blocks(Rank from) {
    std::optional<std::pair<std::size_t, std::size_t>> best;
    double soonest = times_[from];
    for (std::size_t mine = 0; mine < owners_.size(); ++mine) {
      if (owners_[mine] != from) continue;
      for (std::size_t other = 0; other < owners_.size(); ++other) {
        const double relief = weights_[mine] - weights_[other];
        const double both = std::max(time_with_block(from, -relief), time_with_block(owners_[other], relief));
        if (both >= soonest) continue;
        best.emplace(mine, other);
        soonest = both;
      }
    }
    if (!best) return false;
    reassign_block(best->first, owners_[best->second]);
    reassign_block(best->second, from);
    return true;
  }

 private:
  [[nodiscard]] double time_with_block(Rank rank, double weight) const {
    return times_[rank] + weight * slowness_[rank];
  }
  void reassign_block(std::size_t block, Rank to) {
    const Rank from = std::exchange(owners_[block], to);
    times_[from] = time_with_block(from, -weights_[block]);
    times_[to] = time_with_block(to, weights_[block]);
  }

  std::span<const double> weights_;
  std::span<Rank> owners_;
  std::span<const double> slowness_;
  std::vector<double> times_;
};

}  // namespace

std::vector<double> finishing_times(std::span<const double> weights, std::span<const Rank> owners,
                                    std::span<const double> slowness) {
  std::vector<double> times(slowness.size());
  for (std::size_t b = 0; b < weights.size(); ++b) times[owners[b]] += weights[b] * slowness[owners[b]];
  return times;
}

std::vector<Rank> shorten_makespan(std::span<const double> weights, std::vector<Rank> owners,
                                   std::span<const double> slowness, bool keeps_one) {
  double speed = 0.0;
  // Swaps are limited, because each search for one costs O(one worker's blocks * all blocks).
  std::size_t exchanges = 0;
  for (const double of_rank : slowness) {
    if (of_rank == 0.0) continue;
    speed += 1.0 / of_rank;
    exchanges += 2;
  }
  const double even = std::accumulate(weights.begin(), weights.end(), 0.0) / speed;
  MakespanSearch search(weights, owners, slowness);
  for (std::size_t moves = 0; moves < 2 * weights.size(); ++moves) {
    const Rank last = search.slowest_rank();
    if (search.finish_time(last) <= even * kNearlyEven) break;
    if ((!keeps_one || std::ranges::count(owners, last) > 1) && search.try_move_block(last)) continue;
    if (exchanges == 0 || !search.try_swap_blocks(last)) break;
    --exchanges;
  }
  return owners;
}

}  // namespace concerto
