// A rank's training by the asynchronous node, put together. It uses no collectives, and follows the rosters in place:
// while blocks change hands, work on all others goes on.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <vector>

#include "cluster/async/driver/asynchronous_messages.hpp"
#include "cluster/async/epochs/epoch_service.hpp"
#include "cluster/async/trainer/asynchronous.hpp"
#include "cluster/exchange/rank_steps.hpp"
#include "cluster/membership/group.hpp"
#include "cluster/membership/roster.hpp"
#include "cluster/metrics/replication_facts.hpp"
#include "cluster/metrics/step_watch.hpp"

namespace concerto {

class LevelChangeMeter;
class ReplicaServer;
class RunSnapshots;

/// What a roster has done to the blocks of both tables; the same on all ranks.
struct BlockMoves {
  std::uint32_t roster = 0;  ///< its epoch
  std::size_t blocks = 0;
  std::size_t moved = 0;  ///< have another owner
};

/// What is referred to outlives the training.
struct AsynchronousSetup {
  Group& group;
  Backend& backend;
  const Dataset& data;
  TrainOptions options;  ///< with the mean in its objective
  const std::optional<WarmStart>& warm_start;
  LevelChangeMeter& dial_meter;
  DialSetting first_setting;        ///< before any change
  std::uint32_t epochs_before = 0;  ///< of the state that the last kStarting gave out; fewer than the options'
  StepWatch watch{};
  RunSnapshots* snapshots = nullptr;  ///< nullptr: none are taken
  /// The newest snapshot of this run that can be read here, if any. From the thread that computes. May be empty.
  ReadState last_snapshot{};
  /// Once for each roster that changes the members, from the one by which this rank joined on: when its first step
  /// under that roster or a later one begins, or it has none to do. May be empty.
  std::function<void(const Roster&, const BlockMoves&)> on_resumed{};
  EpochInputs epochs{};
  /// Since the run first began to train.
  std::function<double()> seconds{};
  ReplicaServer* readers = nullptr;  ///< nullptr: nobody reads
  bool is_partitioned = false;
  Rank least_workers = 1;  ///< With fewer, training pauses until another worker joins.
};

/// What a rank holds when training is over.
struct TrainedBlocks {
  std::uint32_t epoch = 0;   ///< that every block is in, at most the options'; 0: there is nothing to keep
  bool was_stopped = false;  ///< some rank was asked to stop
  TableState users;
  TableState items;
  bool are_users_apart = false;         ///< sgd
  std::vector<RowRange> current_users;  ///< that are here as their owners have them, in order; all unless apart
};

/// Error{kBadInput} where a block is longer than a message may be.
void require_messages_that_pass(const BlockPlan& plan, Rank ranks);

/// The users of which this worker is the owner or keeps a replica when the training that `roster` belongs to begins.
[[nodiscard]] std::vector<RowRange> users_at_start(const AsynchronousSetup& setup, const Roster& roster);

/// From one kStarting to the next, or to the end. From one thread.
class AsynchronousTraining {
 public:
  virtual ~AsynchronousTraining() = default;

  /// Once, in kTraining. Returns the first roster of another stage: kConcluding, or kStarting after a rollback. Every
  /// rank tells `observer` of the epochs. Throws the group's end, of which it has told the group where it began
  /// here; Error{kCancelled}, on all ranks, where they were stopped before every block was in one sweep;
  /// Error{kOutOfMemory} if too few workers remain and no other joins in time.
  virtual Roster train(const TrainObserver& observer, const std::stop_token& stop) = 0;

  /// After train(), also where that has thrown. In kConcluding `epoch`, `was_stopped` and the items are the same on all
  /// ranks, and every user is current on some. Once: it moves both tables out.
  [[nodiscard]] virtual TrainedBlocks blocks() = 0;
  [[nodiscard]] virtual EpochService& epochs() = 0;
  /// From epoch 1 without a gap, as far as they are known here.
  [[nodiscard]] virtual const std::vector<EpochRecord>& records() const = 0;

  /// Fills in what was measured: schedule, seconds, bytes, `consistency` and the services' parts. All members of
  /// `roster` call it, whose places are the ranks of `steps`; again after a loss. Returns the count since the start.
  /// Error{kIo} as of RankSteps.
  virtual BlocksWithoutCopy gather_metrics(RankSteps& steps, const Roster& roster, ReplicationFacts& facts) const = 0;
};

/// In kStarting, of which `roster` is one, this reads the rank's entries; `from` is the state to begin with, nothing:
/// initial values. In kTraining, for a rank that has joined, the blocks come from the others and `from` is not
/// needed. Waits for nobody. The errors of require_messages_that_pass(); Error{kCorrupt} for damaged entries.
[[nodiscard]] std::unique_ptr<AsynchronousTraining> make_asynchronous_node(AsynchronousSetup setup,
                                                                           const Roster& roster,
                                                                           std::optional<TrainingState> from);

}  // namespace concerto
