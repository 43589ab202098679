// Who is in a run and who owns which block: a record that every rank computes alike from the history of members.
#pragma once

#include <algorithm>
#include <cstdint>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"

#include "cluster/placement/placement.hpp"
#include "cluster/version.hpp"

namespace concerto {

/// Where a block is: who owns it in which term, and who has the second copy that makes it stable.
struct BlockPlace {
  Rank owner = kNoRank;
  Rank successor = kNoRank;  ///< kNoRank: there is nobody else
  Term term = 1;
  std::vector<Rank> further{};  ///< who has copies beyond the second, of a block that not all read
  bool was_orphaned = false;    ///< an owner of it has been lost, at any time

  /// Is the rank to have a copy beside the owner's, even if it does not read the block?
  [[nodiscard]] bool is_backup(Rank rank) const noexcept {
    return rank == successor || std::ranges::find(further, rank) != further.end();
  }
  friend bool operator==(const BlockPlace&, const BlockPlace&) = default;
};

struct Membership {
  std::uint64_t epoch = 1;           ///< rises with each change
  std::vector<Incarnation> members;  ///< by rank; 0: not in the run
  std::vector<BlockPlace> places;    ///< by block
  std::vector<Rank> leaving{};       ///< members that own nothing and write nothing; never all

  [[nodiscard]] bool has(Rank rank) const noexcept { return members[rank] != 0; }
  [[nodiscard]] bool is_leaving(Rank rank) const noexcept { return std::ranges::find(leaving, rank) != leaving.end(); }
};

/// The member, other than `owner`, with the highest random weight for the block: who it is changes only where that one
/// goes or a higher one comes. Source: Thaler and Ravishankar 1998, "Using name-based mappings to increase hit rates".
[[nodiscard]] Rank choose_member(const PlacedBlock& block, const std::vector<Incarnation>& members, Rank owner);

/// A table's blocks. Those of a run are its tables', one after another.
struct PlacedTable {
  std::span<const PlacedBlock> blocks;
  std::uint32_t copies = 2;  ///< the owner's included; at least 1, and no more are made than there are members
};

/// The first record, with each table balanced by itself, since a half-sweep works on one.
[[nodiscard]] Membership balanced_membership(std::span<const PlacedTable> tables, std::vector<Incarnation> members);

/// The record after a change of members that bring nothing with them (place_after_change). A block that moves, from a
/// living owner too, has the record's epoch as its term. Copies stay where they are while they can. Where all members
/// are `leaving`, none is.
[[nodiscard]] Membership rebalanced_membership(const Membership& before, std::span<const PlacedTable> tables,
                                               std::vector<Incarnation> members, std::vector<Rank> leaving);

/// A block, and who is to own it.
struct LeaseMove {
  BlockId block = 0;
  Rank to = kNoRank;
  friend bool operator==(const LeaseMove&, const LeaseMove&) = default;
};

/// The record after blocks have gone to other members, with its epoch as their term. Moves of unknown blocks, or to
/// ranks that are no members or are leaving, are left out.
[[nodiscard]] Membership leased_membership(const Membership& before, std::span<const PlacedTable> tables,
                                           std::span<const LeaseMove> moves);

}  // namespace concerto
