// Checkpoints for asynchronous training, in which workers do not finish an epoch together. A checkpoint holds a
// published state of every block, with its version and clock. Its epoch is based on the slowest of the blocks that all
// workers replicate. Deltas in transit are not included.
//
// The first member decides when to take a checkpoint. If all workers can access the checkpoint folder, it asks each of
// them to write its own blocks, and repeats the request until the worker confirms. Otherwise it writes its own
// replicas, and requests the blocks that it lacks (the user blocks of SGD) from their owners. After a membership
// change, it first asks which workers can access the folder. Training never waits for any of this.
//
// A worker writes the blocks that it owned when the checkpoint began, because blocks may move while it is being taken.
// Hot rows are stored with the contiguous blocks that they lie in.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <vector>

#include "base/codec/little_endian.hpp"
#include "cluster/async/protocol/asynchronous.hpp"
#include "cluster/async/trainer/asynchronous.hpp"
#include "cluster/checkpoint/run_snapshots.hpp"
#include "cluster/checkpoint/snapshot_round.hpp"
#include "cluster/membership/roster.hpp"
#include "cluster/metrics/asynchronous_epochs.hpp"

namespace concerto {

/// Must be used on the node's thread.
class BlockSnapshots {
 public:
  /// Everything that is referenced must outlive the `BlockSnapshots`.
  struct Setup {
    RunSnapshots& snapshots;
    const AsynchronousTrainer& trainer;
    const BlockPlan& plan;
    const TrainOptions& options;
    const EpochHistory& history;
    std::uint32_t epochs_before = 0;  ///< The epoch that a resumed run started from, which clocks are relative to.
    Rank rank = 0;
  };
  /// Sends a message, which may be lost.
  using Send = std::function<void(Rank peer, std::vector<std::byte> message)>;

  explicit BlockSnapshots(const Setup& setup);

  /// Call this before the first `tick`, and for every later membership view. If the members have changed, an unfinished
  /// checkpoint is dropped.
  void apply_roster(const Roster& roster);
  /// Starts a checkpoint if one is due, and sends pending requests. Call this frequently while the run trains.
  void tick(Tick now, const AsynchronousNode& node, const Send& send);
  /// Handles a message from another worker. Returns false if the message is invalid.
  [[nodiscard]] bool receive(Rank peer, std::span<const std::byte> message, const AsynchronousNode& node,
                             const Send& send);

 private:
  [[nodiscard]] bool is_first_member() const { return setup_.rank == members_.front(); }
  void ask_all(std::uint32_t subject);
  void finish_choosing_writers();
  [[nodiscard]] bool handle_answer(const SnapshotRound::Question& question, LittleEndianReader& in);
  void begin_if_due(const AsynchronousNode& node);
  void answer_request(std::uint32_t epoch, BlockId subject, std::span<const BlockId> own, const AsynchronousNode& node,
                      const Send& send);
  /// Returns the checkpoint tables that the values of a state's row belong to, in their order within the row.
  [[nodiscard]] std::vector<SnapshotTable> snapshot_tables(Side side, RowIndex rows) const;
  void add_to_part(BlockId block, const Version& version, SweepClock clock, std::span<const float> state);
  void copy_local_block(BlockId block, const AsynchronousNode& node);
  void write();

  Setup setup_;
  std::uint32_t formed_ = 0;
  std::vector<Rank> members_;
  Rank members_without_folder_ = 0;  ///< The number of members that reported that they cannot access the folder.
  SnapshotRound round_;
  Tick checked_at_{0};
  std::uint32_t epoch_ = 0;   ///< The epoch of the last checkpoint that was begun.
  std::vector<Rank> owners_;  ///< The owner of each block when that checkpoint began.
  SnapshotPart part_;
};

}  // namespace concerto
