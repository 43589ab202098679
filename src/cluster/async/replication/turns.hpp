// Decides whose turn it is to write a block that has many writers. The turn is a pure function of the block's frontier
// (version vector). The right to write therefore travels with the block's state, and workers agree on it even if they
// have read different membership views.
//
// All workers cycle through the blocks in the same direction, each from its own starting block, and none overtakes
// another. A block's next writer is thus the worker that has contributed the fewest sweeps. Ties go to the worker whose
// start is closest before the block. Only the block's owner changes the set of writers, by publishing a new version. It
// retires an incarnation that is gone, and rejects its deltas from then on. It enrolls a joining worker behind the
// worker that has the turn.
//
// A step's blocks are adjacent and do not wrap around the end of the matrix, so workers cannot wait for each other in a
// cycle.
//
// Source: Yun, Yu, Hsieh, Vishwanathan and Dhillon 2014, "NOMAD: non-locking, stochastic multi-machine algorithm for
// asynchronous and decentralized matrix completion".
#pragma once

#include <cstdint>
#include <limits>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"

#include "cluster/version.hpp"

namespace concerto {

/// The sequence number that marks a retired writer in a frontier.
inline constexpr std::uint64_t kRetired = std::numeric_limits<std::uint64_t>::max();

class Turns {
 public:
  /// `founders` holds the incarnation of each initial worker by rank, and 0 for other ranks. The initial workers start
  /// evenly spaced over `blocks` blocks, and the other workers start between them.
  Turns(std::span<const Incarnation> founders, std::uint32_t blocks);

  [[nodiscard]] std::uint32_t start(Rank rank) const noexcept { return starts_[rank]; }
  [[nodiscard]] bool is_in_line(Rank rank, const FrontierEntry& entry) const noexcept;
  /// Returns the next writer of the block at position `place`, or `kNoRank` if it has no writers. The cost is linear in
  /// the number of ranks.
  [[nodiscard]] Rank next_writer(std::uint32_t place, std::span<const FrontierEntry> frontier) const noexcept;
  /// Returns true if all current writers have contributed the same number of sweeps.
  [[nodiscard]] bool is_between_sweeps(std::span<const FrontierEntry> frontier) const noexcept;
  /// Returns the maximum number of blocks in a step. This is half the distance between writers, rounded up, so that one
  /// step's blocks can be transferred during the next step. A single writer may take all blocks.
  [[nodiscard]] std::uint32_t longest_step(Rank writers) const noexcept;

 private:
  std::uint32_t blocks_;
  std::vector<Incarnation> founders_;
  std::vector<std::uint32_t> starts_;  ///< The starting block of each rank.
};

}  // namespace concerto
