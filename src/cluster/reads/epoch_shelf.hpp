// What readers get of a rank that trains by collectives: its own blocks as the last decided epoch has left them, which
// outlives any one rank. Steps write into the tables, so it is a copy; it is made only while a reader is connected.
#pragma once

#include <cstdint>
#include <memory>

#include "concerto/train/sharded.hpp"

#include "cluster/reads/replica_server.hpp"

namespace concerto {

/// For the time of one roster. From one thread at a time.
class EpochShelf {
 public:
  /// `start` and `term` as in BlockStamp. `server` outlives this.
  EpochShelf(ReplicaServer& server, std::uint32_t start, std::uint64_t term);
  /// ShardedTrainer::decide(), which sets the tables aside: they are copied before it, and shown unless it throws.
  /// `place`: this rank's in the trainer's plan.
  [[nodiscard]] bool decide(ShardedTrainer& trainer, Rank place, std::uint32_t epoch);

 private:
  class Copies;
  struct Epoch;
  /// Null where nobody reads, or there is no memory for it.
  [[nodiscard]] std::shared_ptr<const Epoch> copy(const ShardedTrainer& trainer, Rank place, std::uint32_t epoch);

  ReplicaServer& server_;
  BlockStamp stamp_;
  std::shared_ptr<Copies> copies_;
  std::shared_ptr<void> offer_;
};

}  // namespace concerto
