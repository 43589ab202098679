// Who owns which block under the levels but strong: a pure function of the rosters since the run last started, so that
// a rank that joins computes what all others have.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "concerto/node/roster.hpp"
#include "concerto/replication/membership.hpp"
#include "concerto/replication/replicator.hpp"

namespace concerto {

/// The tables of a run's blocks, as views of `placed`. `replicas`: copies of those that not all ranks read.
[[nodiscard]] std::vector<PlacedTable> placed_tables(std::span<const PlacedBlock> placed,
                                                     std::span<const ReplicatedBlock> blocks, std::uint32_t replicas);

class BlockOwners {
 public:
  /// The members of `start` are the founders; all ranks, ever, are below `capacity`. What `tables` view outlives this.
  BlockOwners(std::vector<PlacedTable> tables, Rank capacity, const Roster& start);

  /// With every later roster, in order. How many blocks have another owner; nothing: the record is as it was.
  std::optional<std::uint32_t> follow(const Roster& roster);
  /// Its epoch counts the changes since the start.
  [[nodiscard]] const Membership& record() const noexcept { return record_; }
  /// By rank; 0: none.
  [[nodiscard]] const std::vector<Incarnation>& founders() const noexcept { return founders_; }

 private:
  std::vector<PlacedTable> tables_;
  std::vector<Incarnation> founders_;
  std::vector<Rank> asked_to_leave_;
  Membership record_;
};

}  // namespace concerto
