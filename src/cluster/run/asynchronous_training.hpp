// One worker's asynchronous training. It uses no collectives, and continues through membership changes. While some
// blocks change owners, work on the others goes on.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <vector>

#include "concerto/node/roster.hpp"
#include "concerto/train/asynchronous.hpp"

#include "cluster/async/driver/asynchronous_messages.hpp"
#include "cluster/async/epochs/epoch_service.hpp"
#include "cluster/exchange/rank_steps.hpp"
#include "cluster/membership/group.hpp"
#include "cluster/metrics/replication_facts.hpp"
#include "cluster/metrics/step_watch.hpp"

namespace concerto {

class LevelChangeMeter;
class ReplicaServer;
class RunSnapshots;

/// The effect of a membership view on the blocks of both matrices. It is the same on all workers.
struct BlockMoves {
  std::uint32_t roster = 0;  ///< The epoch of the view.
  std::size_t blocks = 0;
  std::size_t moved = 0;  ///< The number of blocks that changed owners.
};

/// The referenced objects must outlive the training.
struct AsynchronousSetup {
  Group& group;
  Backend& backend;
  const Dataset& data;
  TrainOptions options;  ///< Its objective must already have the mean rating.
  const std::optional<WarmStart>& warm_start;
  LevelChangeMeter& dial_meter;
  DialSetting first_setting;        ///< The setting before any level change.
  std::uint32_t epochs_before = 0;  ///< The completed epochs of the starting state. Less than `options.epochs`.
  StepWatch watch{};
  RunSnapshots* snapshots = nullptr;  ///< Null if no checkpoints are taken.
  /// Reads the newest checkpoint of this run that this worker can access. Called on the compute thread. May be empty.
  ReadState last_snapshot{};
  /// Called once for each view that changes the members and contains this worker. The call comes when the worker begins
  /// its first step under that view or a later one, or has no step to do. May be empty.
  std::function<void(const Roster&, const BlockMoves&)> on_resumed{};
  EpochInputs epochs{};
  /// Returns the seconds since the run first began to train.
  std::function<double()> seconds{};
  ReplicaServer* readers = nullptr;  ///< Null if readers are not served.
  bool is_partitioned = false;
  Rank least_workers = 1;  ///< With fewer, training pauses until another worker joins.
};

/// The state that a worker holds when training is over.
struct TrainedBlocks {
  std::uint32_t epoch = 0;   ///< The completed epochs, at most `options.epochs`. With 0, there is nothing to keep.
  bool was_stopped = false;  ///< Whether some worker was asked to stop.
  TableState users;
  TableState items;
  bool are_users_apart = false;         ///< True with SGD, where a worker has only some of the users.
  std::vector<RowRange> current_users;  ///< The user rows that are up to date on this worker, in ascending order.
};

/// Throws Error{kBadInput} if a block does not fit into a message.
void require_messages_that_pass(const BlockPlan& plan, Rank ranks);

/// Returns the users that this worker owns or backs up at the start of the training that `roster` belongs to.
[[nodiscard]] std::vector<RowRange> users_at_start(const AsynchronousSetup& setup, const Roster& roster);

/// Covers the training from one stage `kStarting` to the next, or to the end of the run. Use it from one thread.
class AsynchronousTraining {
 public:
  /// If `roster` is in stage `kStarting`, reads this worker's interactions and begins with `from`, or else with initial
  /// values. A worker that joins in stage `kTraining` needs no `from`, because it receives its blocks from the others.
  /// Does not wait for other workers. Throws the errors of `require_messages_that_pass`, and Error{kCorrupt} if the
  /// interactions are damaged.
  AsynchronousTraining(AsynchronousSetup setup, const Roster& roster, std::optional<TrainingState> from);
  ~AsynchronousTraining();
  AsynchronousTraining(const AsynchronousTraining&) = delete;
  AsynchronousTraining& operator=(const AsynchronousTraining&) = delete;

  /// Trains, and returns the first view of another stage, which is `kConcluding`, or `kStarting` after a rollback. Call
  /// this once, in stage `kTraining`. Every worker reports the epochs to its `observer`. Throws the group's error if
  /// this worker's membership ends, after reporting a failure of its own to the group. Throws Error{kCancelled} on all
  /// workers if they were stopped before the first epoch was complete, and Error{kOutOfMemory} if too few workers
  /// remain and no other joins in time.
  Roster train(const TrainObserver& observer, const std::stop_token& stop);

  /// Moves both matrices out. Call this once after `train()`, even if that has thrown. In stage `kConcluding`, `epoch`,
  /// `was_stopped` and the items are the same on all workers, and every user is up to date on some worker.
  [[nodiscard]] TrainedBlocks blocks();
  [[nodiscard]] EpochService& epochs();
  /// Returns the epoch records that this worker knows, from epoch 1 and without gaps.
  [[nodiscard]] const std::vector<EpochRecord>& records() const;

  /// Fills in the schedule, seconds, bytes, `consistency` and the services' parts of `facts`, and returns how many
  /// blocks were recovered since the start. All members of `roster` must call this, and again if a worker is lost. The
  /// ranks of `steps` are positions in `roster`. Throws Error{kIo} as `RankSteps` does.
  BlocksWithoutCopy gather_metrics(RankSteps& steps, const Roster& roster, ReplicationFacts& facts) const;

  /// Returns an element for each view that has changed the members since the start, even before this worker joined.
  [[nodiscard]] std::vector<BlockMoves> moves() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace concerto
