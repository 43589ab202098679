// Membership records with one backup of each block and no balancing, for tests of the replication protocol.
#pragma once

#include <span>
#include <utility>
#include <vector>

#include "base/check.hpp"
#include "cluster/async/replication/membership.hpp"

namespace concerto {

/// Returns the first record, in which all blocks are in term 1. Without `owners`, `place_blocks` chooses them.
inline Membership first_membership(std::span<const PlacedBlock> blocks, std::vector<Incarnation> members,
                                   std::span<const Rank> owners = {}) {
  std::vector<Rank> placed;
  if (owners.empty()) {
    std::vector<Rank> ranks;
    for (Rank rank = 0; rank < members.size(); ++rank) {
      if (members[rank] != 0) ranks.push_back(rank);
    }
    placed = place_blocks(blocks, ranks);
    owners = placed;
  }
  CONCERTO_CHECK(owners.size() == blocks.size(), "an owner for each block");
  Membership record;
  record.members = std::move(members);
  record.places.resize(blocks.size());
  for (std::size_t b = 0; b < blocks.size(); ++b) {
    record.places[b] = {owners[b], choose_member(blocks[b], record.members, owners[b]), 1};
  }
  return record;
}

/// Returns the record after a change of members. The blocks of a member that is gone go to their successors. Those, and
/// the blocks of a member that is back in another incarnation, begin a new term.
inline Membership next_membership(const Membership& before, std::span<const PlacedBlock> blocks,
                                  std::vector<Incarnation> members) {
  CONCERTO_CHECK(before.places.size() == blocks.size(), "a record of other blocks");
  Membership record;
  record.epoch = before.epoch + 1;
  record.members = std::move(members);
  record.places = before.places;
  for (std::size_t b = 0; b < blocks.size(); ++b) {
    BlockPlace& place = record.places[b];
    const bool stays = record.has(place.owner);
    const bool is_same_life = stays && record.members[place.owner] == before.members[place.owner];
    if (!stays) {
      const bool can_succeed = place.successor != kNoRank && record.has(place.successor);
      place.owner = can_succeed ? place.successor : choose_member(blocks[b], record.members, kNoRank);
      CONCERTO_CHECK(place.owner != kNoRank, "a record without members");
    }
    if (!is_same_life) place.term = record.epoch;
    // The second copy stays where it is while it can, or stability would have to be reached anew.
    const bool has_successor =
        place.successor != kNoRank && place.successor != place.owner && record.has(place.successor);
    if (!has_successor) place.successor = choose_member(blocks[b], record.members, place.owner);
  }
  return record;
}

}  // namespace concerto
