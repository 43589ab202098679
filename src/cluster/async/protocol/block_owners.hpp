// Assigns blocks to owners in asynchronous training. The assignment is a pure function of the membership views since
// the run last started, so a joining worker computes the same assignment as all the others.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "cluster/async/replication/membership.hpp"
#include "cluster/async/replication/replicator.hpp"
#include "cluster/membership/roster.hpp"

namespace concerto {

/// Groups a run's blocks by factor matrix, as views into `placed`. `replicas` is the number of copies to keep of blocks
/// that not all workers read.
[[nodiscard]] std::vector<PlacedTable> placed_tables(std::span<const PlacedBlock> placed,
                                                     std::span<const ReplicatedBlock> blocks, std::uint32_t replicas);

class BlockOwners {
 public:
  /// The members of `start` are the initial workers. All rank numbers, including future ones, must be below `capacity`.
  /// The blocks that `tables` refer to must outlive this object.
  BlockOwners(std::vector<PlacedTable> tables, Rank capacity, const Roster& start);

  /// Applies a later membership view. Call this with every view, in order. Returns the number of blocks that changed
  /// owner, or nullopt if `record()` is unchanged.
  std::optional<std::uint32_t> follow(const Roster& roster);
  /// Returns the current assignment. Its epoch counts the changes since the start.
  [[nodiscard]] const Membership& record() const noexcept { return record_; }
  /// Returns the incarnation of each initial worker, indexed by rank number. Other ranks have 0.
  [[nodiscard]] const std::vector<Incarnation>& founders() const noexcept { return founders_; }

 private:
  std::vector<PlacedTable> tables_;
  std::vector<Incarnation> founders_;
  std::vector<Rank> asked_to_leave_;
  Membership record_;
};

}  // namespace concerto
