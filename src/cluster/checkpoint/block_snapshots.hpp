// Snapshots under the levels but strong, where ranks have no common end of an epoch: a published state of every block,
// with its version and clock. The snapshot's epoch is the one that all blocks have reached. Deltas on their way are not
// in it.
//
// The first member says when. Where all see the folder it asks each rank to write its own blocks, until that says it
// has. Else it takes its replicas, and asks the owners for the blocks of which it has none: the users of sgd. After a
// change of members it first asks who sees the folder. Nobody waits.
//
// Own blocks are those that a rank had when the snapshot was begun, since leases may move while it is taken. Hot rows
// are stored with their home blocks.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "concerto/base/little_endian.hpp"
#include "concerto/node/asynchronous.hpp"
#include "concerto/node/roster.hpp"
#include "concerto/node/snapshot_round.hpp"
#include "concerto/train/asynchronous.hpp"

#include "cluster/checkpoint/run_snapshots.hpp"
#include "cluster/metrics/asynchronous_epochs.hpp"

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
    const EpochHistory& history;
    std::uint32_t epochs_before = 0;  ///< of a run that was resumed: its clocks count from there
    Rank rank = 0;
  };
  /// May lose the message.
  using Send = std::function<void(Rank peer, std::vector<std::byte> message)>;

  explicit BlockSnapshots(const Setup& setup);

  /// Before the first tick, and with every later roster. What was begun under an earlier formation is dropped.
  void follow(const Roster& roster);
  /// Often, while the run trains.
  void tick(Tick now, const AsynchronousNode& node, const Send& send);
  /// False: it makes no sense.
  [[nodiscard]] bool receive(Rank peer, std::span<const std::byte> message, const AsynchronousNode& node,
                             const Send& send);

 private:
  [[nodiscard]] bool is_first() const { return setup_.rank == members_.front(); }
  void ask_all(std::uint32_t subject);
  void begin_rounds();
  [[nodiscard]] bool take_answer(const SnapshotRound::Question& question, LittleEndianReader& in);
  void begin_if_due(const AsynchronousNode& node);
  void answer(std::uint32_t epoch, BlockId subject, std::span<const BlockId> own, const AsynchronousNode& node,
              const Send& send);
  /// What a row of a block's state consists of, in its order.
  [[nodiscard]] std::vector<SnapshotTable> tables_of(Side side, RowIndex rows) const;
  void copy(BlockId block, const Version& version, SweepClock clock, std::span<const float> state);
  void copy_held(BlockId block, const AsynchronousNode& node);
  void write();

  Setup setup_;
  std::uint32_t formed_ = 0;
  std::vector<Rank> members_;
  Rank blind_ = 0;  ///< members that have said that they do not see the folder
  SnapshotRound round_;
  Tick looked_at_{0};
  std::uint32_t epoch_ = 0;   ///< of the last one that was begun
  std::vector<Rank> owners_;  ///< by block, then
  SnapshotPart part_;
};

}  // namespace concerto
