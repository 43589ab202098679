// Who owns what as members come and go.
#include "cluster/async/replication/membership.hpp"

#include "base/check.hpp"
#include "base/random/rng.hpp"
#include "planted.hpp"

namespace concerto {
namespace {

/// The lives that own and keep blocks, by rank.
std::vector<Incarnation> staying_lives(const Membership& record) {
  std::vector<Incarnation> lives = record.members;
  for (const Rank rank : record.leaving) lives[rank] = 0;
  return lives;
}

std::vector<Rank> ranks_among(const std::vector<Incarnation>& lives) {
  std::vector<Rank> ranks;
  for (Rank r = 0; r < lives.size(); ++r) {
    if (lives[r] != 0) ranks.push_back(r);
  }
  return ranks;
}

/// Keeps those of the place's backups that are candidates, and adds others until there are so many copies.
void choose_backups(const PlacedBlock& block, std::uint32_t copies, std::vector<Incarnation> candidates,
                    BlockPlace& place) {
  candidates[place.owner] = 0;
  std::vector<Rank> backups;
  const auto add = [&](Rank rank) {
    if (rank == kNoRank || candidates[rank] == 0 || backups.size() + 1 >= copies) return false;
    candidates[rank] = 0;
    backups.push_back(rank);
    return true;
  };
  add(place.successor);
  for (const Rank rank : place.further) add(rank);
  while (backups.size() + 1 < copies) {
    if (!add(choose_member(block, candidates, kNoRank))) break;
  }
  if (backups.empty()) backups.push_back(kNoRank);
  place.successor = backups.front();
  place.further.assign(backups.begin() + 1, backups.end());
}

}  // namespace

Rank choose_member(const PlacedBlock& block, const std::vector<Incarnation>& members, Rank owner) {
  constexpr std::uint64_t kStream = 3;
  Rank best = kNoRank;
  std::uint64_t best_weight = 0;
  for (Rank r = 0; r < members.size(); ++r) {
    if (members[r] == 0 || r == owner) continue;
    const auto words =
        philox({static_cast<std::uint32_t>(block.key), static_cast<std::uint32_t>(block.key >> 32), r, 0}, kStream);
    const std::uint64_t weight = std::uint64_t{words[0]} << 32 | words[1];
    if (best == kNoRank || weight > best_weight) {
      best = r;
      best_weight = weight;
    }
  }
  return best;
}

Membership balanced_membership(std::span<const PlacedTable> tables, std::vector<Incarnation> members) {
  Membership record;
  record.members = std::move(members);
  for (const PlacedTable& table : tables) {
    const std::vector<Rank> owners = place_blocks(table.blocks, ranks_among(record.members));
    for (std::size_t b = 0; b < owners.size(); ++b) {
      record.places.push_back({.owner = owners[b]});
      choose_backups(table.blocks[b], table.copies, record.members, record.places.back());
    }
  }
  return record;
}

Membership rebalanced_membership(const Membership& before, std::span<const PlacedTable> tables,
                                 std::vector<Incarnation> members, std::vector<Rank> leaving) {
  Membership record{before.epoch + 1, std::move(members), before.places, std::move(leaving)};
  if (ranks_among(staying_lives(record)).empty()) record.leaving.clear();
  const std::vector<Incarnation> staying = staying_lives(record);
  const auto is_same_life = [&](Rank r) { return record.members[r] == before.members[r]; };
  std::vector<Rank> newcomers = ranks_among(staying);
  std::erase_if(newcomers, is_same_life);
  std::span<BlockPlace> rest(record.places);
  for (const PlacedTable& table : tables) {
    CONCERTO_CHECK(table.blocks.size() <= rest.size(), "a record of other blocks");
    const std::span<BlockPlace> places = rest.first(table.blocks.size());
    rest = rest.subspan(places.size());
    std::vector<Rank> previous;
    for (const BlockPlace& place : places) previous.push_back(is_same_life(place.owner) ? place.owner : kNoRank);
    const std::vector<Rank> owners = place_after_change(table.blocks, ranks_among(staying), previous, newcomers);
    for (std::size_t b = 0; b < places.size(); ++b) {
      const bool is_orphan = previous[b] == kNoRank;
      if (is_orphan || (owners[b] != previous[b] && !planted(Bug::kMoveInSameTerm))) places[b].term = record.epoch;
      places[b].owner = owners[b];
      places[b].was_orphaned |= is_orphan;
      choose_backups(table.blocks[b], table.copies, staying, places[b]);
    }
  }
  return record;
}

Membership leased_membership(const Membership& before, std::span<const PlacedTable> tables,
                             std::span<const LeaseMove> moves) {
  Membership record = before;
  ++record.epoch;
  const std::vector<Incarnation> staying = staying_lives(record);
  for (const LeaseMove& move : moves) {
    if (move.block >= record.places.size() || move.to >= staying.size() || staying[move.to] == 0) continue;
    BlockPlace& place = record.places[move.block];
    if (place.owner == move.to) continue;
    place.owner = move.to;
    if (!planted(LeaseBug::kLeaseInSameTerm)) place.term = record.epoch;
    auto table = tables.begin();
    std::size_t index = move.block;
    for (; index >= table->blocks.size(); ++table) index -= table->blocks.size();
    choose_backups(table->blocks[index], table->copies, staying, place);
  }
  return record;
}

}  // namespace concerto
