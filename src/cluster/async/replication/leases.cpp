// Implements the rights to write: a worker's lease on the blocks that it owns, and the turns of blocks with many
// writers.
#include <algorithm>
#include <cstddef>
#include <span>
#include <utility>

#include "cluster/async/replication/replicator_impl.hpp"

namespace concerto {

void Replicator::Impl::lease_changed(bool is_valid, ReplicaEffects& out) {
  if (std::exchange(has_lease_, is_valid) || !is_valid || is_expelled_) return;
  if (planted(LeaseBug::kForgetRenewal)) return;
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    if (blocks_[b].role == Role::kTakingOver) go_on_taking_over(b, out);
    if (blocks_[b].role == Role::kOwner) enroll_newcomers(b, out);
  }
  // Makes writers resend the deltas that were rejected while this worker had no lease.
  for_each_other_member([&](Rank r) { greet(r); });
  flush(out);
}

bool Replicator::Impl::has_turn(BlockId block) const noexcept {
  const FrontierEntry& mine = entry(block, options_.self);
  if (blocks_[block].version.term == 0 || !is_writer(block, options_.self)) return false;
  if (mine.clock != written(block) && !planted(LeaseBug::kKeepTurn)) return false;
  return next_writer(block) == options_.self;
}

BlockId Replicator::Impl::first_turn() const noexcept {
  const auto first = std::ranges::find_if(
      blocks_, [&](const Block& b) { return b.what.has_many_writers && b.place == turns_.start(options_.self); });
  return first == blocks_.end() ? 0 : static_cast<BlockId>(first - blocks_.begin());
}

std::size_t Replicator::Impl::turn_length(std::span<const BlockId> blocks) const noexcept {
  if (planted(LeaseBug::kStepsOfAnyLength)) return blocks.size();
  const auto members = std::ranges::count_if(peers_, [](const Peer& peer) { return peer.member != 0; });
  const std::size_t most = std::min<std::size_t>(blocks.size(), turns_.longest_step(static_cast<Rank>(members)));
  std::size_t length = std::min<std::size_t>(1, most);
  while (length < most && blocks_[blocks[length]].place == blocks_[blocks[length - 1]].place + 1) ++length;
  return length;
}

void Replicator::Impl::retire_former_writers(BlockId block, ReplicaEffects& out) {
  if (!options_.has_turns || planted(LeaseBug::kNeverRetire)) return;
  for (Rank w = 0; w < options_.ranks; ++w) {
    if (is_member(w) || !turns_.is_in_line(w, entry(block, w))) continue;
    entry(block, w).sequence = kRetired;
    publish_writer(block, w, out);
  }
}

bool Replicator::Impl::can_defer_puts(BlockId block) const noexcept {
  // Do not postpone sending new versions while a worker is leaving, because that worker waits for the backups to be
  // current.
  return options_.defers_puts && !turns_.is_between_sweeps(frontier(block)) &&
         std::ranges::none_of(peers_, &Peer::is_leaving);
}

void Replicator::Impl::put_deferred(std::uint64_t before, ReplicaEffects& out) {
  if (!std::exchange(has_deferred_puts_, false)) return;
  for (BlockId b = 0; b < blocks_.size(); ++b) {
    Block& block = blocks_[b];
    if (block.next_writer == kNoRank) continue;
    if (block.deferred_at >= before) {
      has_deferred_puts_ = true;
      continue;
    }
    block.next_writer = kNoRank;
    if (block.role == Role::kOwner) put_to_others(b);
  }
  flush(out);
}

}  // namespace concerto
