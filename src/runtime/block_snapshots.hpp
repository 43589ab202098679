// Snapshots under the levels but strong, where ranks have no common end of an epoch: a published state of every block,
// with its version and clock. The snapshot's epoch is the one that all blocks have reached. Deltas on their way are not
// in it.
//
// Rank 0 says when. Where all see the folder it asks each rank to write its own blocks, until that says it has. Else it
// takes its replicas, and asks the owners for the blocks of which it has none: the users of sgd. Nobody waits.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "concerto/node/snapshot_round.hpp"
#include "concerto/replication/replicator.hpp"
#include "concerto/train/asynchronous.hpp"

#include "runtime/run_snapshots.hpp"

namespace concerto {

/// On the node's thread.
class BlockSnapshots {
 public:
  /// What is referred to outlives this.
  struct Setup {
    RunSnapshots& snapshots;
    const AsynchronousTrainer& trainer;
    const BlockPlan& plan;
    const TrainOptions& options;
    const std::vector<EpochRecord>& records;  ///< as they grow
    std::uint32_t epochs_before = 0;          ///< of a run that was resumed: its clocks count from there
    Rank rank = 0;
    Rank ranks = 1;
  };
  /// May lose the message.
  using Send = std::function<void(Rank peer, std::vector<std::byte> message)>;

  explicit BlockSnapshots(const Setup& setup);

  /// Often, while the run trains.
  void tick(Tick now, const Replicator& replicator, const Send& send);
  /// False: it makes no sense.
  [[nodiscard]] bool receive(Rank peer, std::span<const std::byte> message, const Replicator& replicator,
                             const Send& send);

 private:
  void begin_if_due(const Replicator& replicator);
  void answer(std::uint32_t epoch, BlockId subject, const Replicator& replicator, const Send& send);
  /// What a row of a block's state consists of, in its order.
  [[nodiscard]] std::vector<SnapshotTable> tables_of(Side side, RowIndex rows) const;
  void copy(BlockId block, const Version& version, SweepClock clock, std::span<const float> state);
  void write();

  Setup setup_;
  SnapshotRound round_;
  Tick looked_at_{0};
  std::uint32_t epoch_ = 0;  ///< of the last one that was begun
  SnapshotPart part_;
};

}  // namespace concerto
