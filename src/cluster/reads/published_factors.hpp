// Serves a worker's own blocks to readers of the running job. The blocks are those of the last completed epoch. Steps
// write into the factor matrices, so the blocks are copied, but only while a reader is connected.
#pragma once

#include <cstdint>
#include <memory>

#include "cluster/reads/replica_server.hpp"
#include "cluster/sync/sharded.hpp"

namespace concerto {

/// An instance serves one membership view. Use it from one thread at a time.
class PublishedFactors {
 public:
  /// `start` and `term` go into the `BlockStamp` of every published block. `server` must outlive this object.
  PublishedFactors(ReplicaServer& server, std::uint32_t start, std::uint64_t term);
  /// Calls `ShardedTrainer::decide()` and returns whether training continues. The blocks are copied before that call,
  /// which may move the factor matrices elsewhere. The copy is published unless the call throws. `place` is this
  /// worker's position in the trainer's plan.
  [[nodiscard]] bool decide_and_publish(ShardedTrainer& trainer, Rank place, std::uint32_t epoch);

 private:
  class Copies;
  struct Epoch;
  /// Copies this worker's blocks. Returns null if there is no reader or not enough memory.
  [[nodiscard]] std::shared_ptr<const Epoch> copy_own_blocks(const ShardedTrainer& trainer, Rank place,
                                                             std::uint32_t epoch);

  ReplicaServer& server_;
  BlockStamp stamp_;
  std::shared_ptr<Copies> copies_;
  std::shared_ptr<void> registration_;
};

}  // namespace concerto
