// Handles the cases of a block ownership change that arise when workers join and leave: incarnations that start without
// data, takeover requests (fences) that must wait for a running step, backups that a leaving worker waits for, and
// blocks that have no current copy left.
#include <algorithm>
#include <cstdint>
#include <optional>

#include "cluster/async/replication/replicator_impl.hpp"

namespace concerto {

Version Replicator::Impl::first_version(BlockId block, Rank rank, Incarnation life) const noexcept {
  if (!is_founder(rank, life) && !planted(Bug::kNewcomerHasDrawn)) return {};
  if (options_.first_places.empty() || blocks_[block].what.is_read_by_all) return {1, 0};
  const BlockPlace& place = options_.first_places[block];
  return place.owner == rank || place.is_backup(rank) || planted(Bug::kFounderHasAllUsers) ? Version{1, 0} : Version{};
}

bool Replicator::Impl::is_enrolled(BlockId block, Rank member) const noexcept {
  const Incarnation life = peers_[member].member;
  return entry(block, member).incarnation >= life || is_founder(member, life);
}

bool Replicator::Impl::is_writer(BlockId block, Rank rank) const noexcept {
  return is_member(rank) && !peers_[rank].is_leaving && is_enrolled(block, rank);
}

/// Returns the clock at which a joining writer starts. This is the mean of the writers' clocks, by which the length of
/// a run is measured. If no writer is left, it is the highest clock in the frontier.
SweepClock Replicator::Impl::clock_of_newcomers(BlockId block) const noexcept {
  if (planted(Bug::kEnrollAtZero)) return 0;
  std::uint64_t sum = 0;
  std::uint64_t writers = 0;
  for (Rank w = 0; w < options_.ranks; ++w) {
    if (!is_writer(block, w)) continue;
    sum += entry(block, w).clock;
    ++writers;
  }
  if (writers == 0) return std::ranges::max(frontier(block), {}, &FrontierEntry::clock).clock;
  return static_cast<SweepClock>((sum + writers / 2) / writers);
}

void Replicator::Impl::enroll_newcomers(BlockId block, ReplicaEffects& out) {
  if (!blocks_[block].what.has_many_writers || !has_lease_) return;
  retire_former_writers(block, out);
  for (Rank w = 0; w < options_.ranks; ++w) {
    if (!is_member(w) || is_enrolled(block, w)) continue;
    const Rank writing = options_.has_turns ? next_writer(block) : kNoRank;
    entry(block, w) = {peers_[w].member, 0, std::max(entry(block, w).clock, clock_of_newcomers(block))};
    const bool takes_turn_away = writing != kNoRank && writing != w && next_writer(block) == w;
    if (takes_turn_away && !planted(LeaseBug::kEnrollAhead)) entry(block, w).clock = entry(block, writing).clock + 1;
    publish_writer(block, w, out);
  }
}

void Replicator::Impl::publish_writer(BlockId block, Rank writer, ReplicaEffects& out) {
  ++blocks_[block].version.serial;
  report(ReplicaEffectKind::kEnrolled, writer, block, out);
  out.list.back().message.writer = entry(block, writer);
  put_to_holders(block);
}

void Replicator::Impl::answer_held_fences(BlockId block) {
  // Include non-members, because a takeover request (fence) may arrive before the membership record that adds its
  // sender.
  for (Rank r = 0; r < options_.ranks; ++r) {
    if ((at(r, block).answers & kAnswersFence) != 0) mark(r, block, kStatusBit);
  }
}

bool Replicator::Impl::is_backed_up() const noexcept {
  for (BlockId block = 0; block < blocks_.size(); ++block) {
    const Block& b = blocks_[block];
    if (b.role == Role::kTakingOver) return false;
    if (b.role != Role::kOwner || planted(Bug::kLeaveBeforeBackup)) continue;
    const auto lacks_it = [&](Rank r) { return r != kNoRank && at(r, block).acked < b.placed; };
    if (lacks_it(b.successor) || std::ranges::any_of(b.further, lacks_it)) return false;
  }
  return true;
}

/// Returns true if this worker's copy of the block is missing or out of date. A member stops receiving a block's
/// versions only when a new ownership term begins, so a copy from the last established term (`served`) is current.
/// Unless all workers replicate the block, a copy that still has the initial values does not count as current, because
/// any initial worker may hold one.
bool Replicator::Impl::is_outdated(const Block& block) const noexcept {
  if (block.version.term == 0) return true;
  if (options_.founders.empty() || block.what.is_read_by_all || planted(Bug::kTakeOutdatedCopy)) return false;
  return block.version.serial == 0 || block.version.term < block.served;
}

void Replicator::Impl::recovered(BlockId block, std::optional<SweepClock> clock, ReplicaEffects& out) {
  Block& b = blocks_[block];
  CONCERTO_CHECK(b.lacks_copy, "a block is recovered that has a copy");
  if (clock) {
    (b.what.has_many_writers ? entry(block, options_.self).clock : b.clock) = *clock;
    report(ReplicaEffectKind::kRecover, options_.self, block, out);
    out.list.back().message.clock = *clock;
  }
  become_owner(block, out);
  flush(out);
}

}  // namespace concerto
