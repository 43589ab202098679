// What a rank stores of the blocks that it owns, and what comes back of it. The disk is a peer like any other: at most
// one state of a block is on its way to it, a window bounds them all, and what it has it says by stored().
#include <algorithm>

#include "cluster/async/replication/replicator_impl.hpp"

namespace concerto {

bool Replicator::Impl::restored(BlockId block, const Version& version, SweepClock clock,
                                std::span<const FrontierEntry> frontier) {
  CONCERTO_CHECK(record_ == 0, "what a disk held comes before the first record");
  if (block >= blocks_.size() || frontier.size() != options_.ranks) return false;
  Block& b = blocks_[block];
  if (version <= b.version) return false;
  b.version = version;
  b.clock = clock;
  b.term = version.term;
  for (Rank w = 0; w < options_.ranks; ++w) {
    entry(block, w) = planted(Bug::kRestoreWithoutFrontier) ? FrontierEntry{} : frontier[w];
  }
  if (planted(Bug::kContinueSequence)) b.next_sequence = entry(block, options_.self).sequence + 1;
  return true;
}

void Replicator::Impl::store(BlockId block) {
  if (!options_.has_disk) return;
  disk(block).pending |= kPutBit;
  queue_if_waiting(options_.self, block);
}

void Replicator::Impl::stored(BlockId block, const Version& version, ReplicaEffects& out) {
  const Block& b = blocks_[block];
  PeerBlock& mine = disk(block);
  mine.acked = std::max(mine.acked, planted(Bug::kStoredIsNewest) ? b.version : version);
  answered(options_.self, block, kPutBit);
  is_now_stored(block);
  flush(out);
}

void Replicator::Impl::is_now_stored(BlockId block) {
  const Block& b = blocks_[block];
  if (b.role != Role::kOwner) return;
  advance_stable(block, second_copy(block));
  if (b.is_stored_first) put_to_others(block);
}

void Replicator::Impl::disk_failed(ReplicaEffects& out) {
  options_.has_disk = false;
  peers_[options_.self].connected = 0;
  for (BlockId b = 0; b < blocks_.size(); ++b) is_now_stored(b);
  flush(out);
}

}  // namespace concerto
