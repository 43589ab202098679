// Derives the assignment of blocks to owners from the membership views (see block_owners.hpp).
#include "cluster/async/protocol/block_owners.hpp"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "cluster/control/leases/lease_messages.hpp"

namespace concerto {
namespace {

std::vector<Incarnation> member_incarnations_by_rank(const Roster& roster, std::size_t capacity) {
  std::vector<Incarnation> lives(capacity);
  for (const RosterMember& member : roster.members) lives.at(member.rank) = member.incarnation;
  return lives;
}

std::uint32_t count_moved_blocks(const Membership& record) {
  return static_cast<std::uint32_t>(std::ranges::count(record.places, record.epoch, &BlockPlace::term));
}

}  // namespace

std::vector<PlacedTable> placed_tables(std::span<const PlacedBlock> placed, std::span<const ReplicatedBlock> blocks,
                                       std::uint32_t replicas) {
  std::vector<PlacedTable> tables;
  for (std::size_t begin = 0, end = 0; begin < blocks.size(); begin = end) {
    while (end < blocks.size() && blocks[end].table == blocks[begin].table) ++end;
    // Even a block that all workers replicate needs one designated backup, because a delta counts as stable only once
    // that backup has a copy.
    tables.push_back({placed.subspan(begin, end - begin), blocks[begin].is_read_by_all ? 2 : replicas});
  }
  return tables;
}

BlockOwners::BlockOwners(std::vector<PlacedTable> tables, Rank capacity, const Roster& start)
    : tables_(std::move(tables)),
      founders_(member_incarnations_by_rank(start, capacity)),
      record_(balanced_membership(tables_, founders_)) {}

std::optional<std::uint32_t> BlockOwners::follow(const Roster& roster) {
  if (roster.change == RosterChange::kLeased) {
    const auto order = parse_lease_order(roster.order);
    if (!order) return std::nullopt;
    record_ = leased_membership(record_, tables_, order->moves);
    return count_moved_blocks(record_);
  }
  std::vector<Incarnation> lives = member_incarnations_by_rank(roster, founders_.size());
  std::vector<Rank> leaving;
  for (const RosterMember& member : roster.members) {
    if (member.is_leaving) leaving.push_back(member.rank);
  }
  if (lives == record_.members && leaving == asked_to_leave_) return std::nullopt;
  asked_to_leave_ = leaving;
  record_ = rebalanced_membership(record_, tables_, std::move(lives), std::move(leaving));
  return count_moved_blocks(record_);
}

}  // namespace concerto
