// Whose turn it is to write a block of many writers: a pure function of the block's frontier, so that the right to
// write travels with the state, and ranks agree on it whichever record of members each has read.
//
// All ranks go round the blocks in one direction, each from a start of its own, and none overtakes another. So a block
// is next written by the rank that has contributed the fewest sweeps, and of those by the one whose start is nearest
// before it. Only the block's owner changes who is in line, by a new version: it retires a life that is gone, whose
// deltas it refuses from then on, and enrolls a newcomer behind the rank that has the turn.
//
// A step's blocks are neighbours and do not wrap round the table's end, so ranks cannot wait for each other in a
// circle.
//
// Source: Yun, Yu, Hsieh, Vishwanathan and Dhillon 2014, "NOMAD: non-locking, stochastic multi-machine algorithm for
// asynchronous and decentralized matrix completion".
#pragma once

#include <cstdint>
#include <limits>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/replication/version.hpp"

namespace concerto {

/// The sequence in the frontier of a life that writes no more.
inline constexpr std::uint64_t kRetired = std::numeric_limits<std::uint64_t>::max();

class Turns {
 public:
  /// `founders`: by rank, 0 for none. They start evenly apart on `blocks` blocks, all other ranks between them.
  Turns(std::span<const Incarnation> founders, std::uint32_t blocks);

  [[nodiscard]] std::uint32_t start(Rank rank) const noexcept { return starts_[rank]; }
  [[nodiscard]] bool is_in_line(Rank rank, const FrontierEntry& entry) const noexcept;
  /// Of the block at this place; kNoRank: nobody is in line. Linear in the ranks.
  [[nodiscard]] Rank next_writer(std::uint32_t place, std::span<const FrontierEntry> frontier) const noexcept;
  /// All that are in line have contributed the same sweeps.
  [[nodiscard]] bool is_between_sweeps(std::span<const FrontierEntry> frontier) const noexcept;
  /// In blocks: half the distance between writers, so that one step's blocks travel during the next.
  [[nodiscard]] std::uint32_t longest_step(Rank writers) const noexcept;

 private:
  std::uint32_t blocks_;
  std::vector<Incarnation> founders_;
  std::vector<std::uint32_t> starts_;  ///< by rank
};

}  // namespace concerto
