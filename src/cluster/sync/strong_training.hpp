// Runs a worker's training at every consistency level and across membership changes, and computes the final
// result. `StrongTraining` owns the trainer, and with it everything that this worker holds of the model. See
// reconciliation.hpp for what the members do after a change.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <vector>

#include "cluster/control/level_state.hpp"
#include "cluster/membership/roster.hpp"
#include "cluster/metrics/replication_facts.hpp"
#include "cluster/recovery/reconciliation.hpp"
#include "cluster/sync/collective_driver.hpp"
#include "cluster/sync/sharded.hpp"

namespace concerto {

class GroupConnector;
class Group;

/// The referenced objects must outlive the training.
struct StrongSetup {
  // NOLINTBEGIN(cppcoreguidelines-avoid-const-or-ref-data-members): arguments, never assigned
  Backend& backend;
  const Dataset& data;
  const SharedHeldOut& test;
  const SharedHeldOut& validation;
  const TrainOptions& options;
  const std::optional<WarmStart>& warm_start;
  // NOLINTEND(cppcoreguidelines-avoid-const-or-ref-data-members)
  /// `rank` is this worker's rank number. `ranks` and what follows from it are those of the initial workers, even on
  /// a worker that joins later.
  ShardedOptions sharding;
  /// The copies of each user block with SGD, including the owner's. 0 means that the members never change.
  std::uint32_t replicas = 0;
  DialSetting levels = kStrongSetting;  ///< Before any change. `sharding.is_relaxed` must agree with them.
  DeadlineOptions deadlines{};          ///< The levels and the solver set the fields that follow from them.
  RelaxedRun relaxed{};
};

/// Optional callbacks and collaborators of the training. Each may be empty.
struct StrongHooks {
  std::function<void(const EpochRecord&)> on_epoch;
  std::stop_token stop;
  StepWatch watch;
  RunSnapshots* snapshots = nullptr;
  /// Called on all members after they have recovered from a change, right before the first step. It may use the
  /// communicator, and `trainer()` already has the new plan.
  std::function<void(Communicator&, const RecoveryFacts&)> on_resumed;
  /// Returns the newest intact checkpoint that this worker can read. It is called on the coordinator, from another
  /// thread.
  ReadState read_snapshot;
  /// If set, it is called to propose the next stage, instead of `kPublishing` being proposed.
  std::function<void()> on_finished;
  /// Returns the time since training began. If it is set, blocks of users move from slow workers to fast ones.
  std::function<double()> lease_clock;
  bool may_exchange_in_place = true;
  /// The compute thread calls this at the end of each epoch. If it returns true on any worker, all of them pause, and
  /// `on_paused` of that worker must propose a membership view under which they connect again.
  std::function<bool()> should_pause;
  std::function<void()> on_paused;
};

/// A membership view together with the communicator that connects its members.
struct ConnectedRoster {
  std::span<const Roster> history;  ///< All views from the first to the current one.
  Communicator& communicator;       // NOLINT(*-ref-data-members): an argument
  std::vector<std::string> hosts;   ///< The host of each rank. Empty if all workers are on one machine.
  GroupLink group;
};

/// This class is not thread-safe. Methods that read interactions throw Error{kCorrupt} if this worker's share of them
/// is damaged.
class StrongTraining {
 public:
  /// Starts without any state, and reads no data yet.
  explicit StrongTraining(StrongSetup setup);

  /// Sets the fewest workers that can train. Fewer workers wait for more, so no blocks move to them. The value must be
  /// the same on all members.
  void set_least_workers(Rank least) noexcept { least_workers_ = least; }
  /// Reads this worker's share of the interactions, assuming that all initial workers take part.
  void load_as_founder();
  /// Runs the stage `kStarting`, which all members must do. Drops the current state and loads this worker's
  /// interactions under the view. The first view instead uses those from `load_as_founder()`. Then exchanges the
  /// statistics of the data (tagged `Purpose::kRecovery`).
  void start(const Group& group, const Roster& roster, Communicator& communicator);
  void start(std::span<const Roster> history, Communicator& communicator);
  /// Sets the state that training begins from, which is `from` or else the initial state. Call this after
  /// `start()`.
  void set_initial_state(std::optional<TrainingState> from);

  /// Runs the stage `kTraining`. It recovers if needed, trains,
  /// computes the result and proposes `kPublishing`. A leaving worker hands over its blocks and departs instead.
  /// Returns when `roster` has a successor.
  ///
  /// Throws `Regroup`, the group's error if this worker's membership has ended, or the error of a failed exchange. The
  /// failure of a step is first passed to `Group::give_up()`.
  void train(Group& group, GroupConnector& assembly, const Roster& roster, const StrongHooks& hooks);

  enum class Ending : std::uint8_t {
    kFinished,     ///< Every member has the result.
    kPaused,       ///< Training has paused for a newer membership view, without losing work.
    kHandedOver,   ///< The leaving workers have handed over their blocks and may go.
    kInterrupted,  ///< An exchange or a step has failed, or a later membership view has aborted the training.
  };
  /// Does the work of the other `train()` after connecting and before proposing the next view. Throws an `Error` if the
  /// recovery fails.
  [[nodiscard]] Ending train(const ConnectedRoster& formation, const StrongHooks& hooks);

  /// Returns the result. Call this once, in the stage `kPublishing`. The result is the same on all members, except that
  /// each has only its part of partitioned users.
  [[nodiscard]] TrainResult finish();
  /// Updates the trainer's `plan()` and `share()` to those of `roster`, without communicating. Call this after
  /// `finish()`, or on a worker that has no training state.
  void update_plan(const Group& group, const Roster& roster);
  /// Fills in the schedule, bytes and seconds of training, totaled over all membership views.
  void fill_facts(ReplicationFacts& facts) const;
  /// Returns, for each view in `history`, how many blocks it moved to other owners.
  [[nodiscard]] std::vector<std::uint32_t> blocks_moved(std::span<const Roster> history) const;
  /// Returns the changes of the level in `history`, with this worker's speed before and after each.
  [[nodiscard]] std::vector<LevelChangeFacts> level_changes(std::span<const Roster> history) const;
  [[nodiscard]] LeaseFacts lease_facts(std::span<const Roster> history) const;
  /// Returns the rows that this worker owns under `roster`.
  [[nodiscard]] std::vector<RowRange> own_rows(const Group& group, const Roster& roster, Side side) const;

  /// Returns the trainer, which exists after `load_as_founder()`, `start()`, `update_plan()` or a recovery. `start()`
  /// may replace it.
  [[nodiscard]] ShardedTrainer& trainer() const;
  /// Returns `ShardedTrainer::kept_epoch()`, or 0 if this worker has no state. It may be called at any time before
  /// `finish()`.
  [[nodiscard]] std::uint32_t kept_epoch() const noexcept;
  [[nodiscard]] Salvage salvage() const { return trainer().salvage(); }

 private:
  [[nodiscard]] ShardedOptions sharding_of(std::span<const Roster> history) const;
  [[nodiscard]] std::vector<Rank> replica_distances(const ConnectedRoster& formation) const;
  [[nodiscard]] bool saves_epochs(const ConnectedRoster& formation) const;
  void load(const ShardedOptions& sharding);
  [[nodiscard]] RecoveryFacts recover(const ConnectedRoster& formation, const StrongHooks& hooks);
  [[nodiscard]] Ending run_epochs(const ConnectedRoster& formation, const StrongHooks& hooks);
  /// Returns the callback that decides whether to move blocks between workers (`RankRun::rebalances`).
  [[nodiscard]] auto make_balancer(const Roster& roster, const StrongHooks& hooks);

  StrongSetup setup_;
  Rank least_workers_ = 1;
  std::unique_ptr<ShardedTrainer> trainer_;
  bool has_state_ = false;  ///< Whether the trainer has a state of this run.
  /// The last epoch that was passed to `on_epoch`, or that was complete when this worker began.
  std::optional<std::uint32_t> reported_epoch_;
  RecoveryFacts unreported_recovery_;  ///< The totals of the recoveries since `on_resumed` was last called.
  RankOutcome total_;
  MoveFacts moves_;
  /// A stretch of training under one membership view.
  struct Period {
    std::chrono::steady_clock::time_point began;
    double seconds = 0.0;
    std::optional<SweepSpeed> speed{};
  };
  std::map<std::uint32_t, Period> periods_;  ///< By the epoch of the view.
  std::optional<std::string> order_;         ///< The encoded block moves for which the workers have paused.
  std::string order_reason_;
};

}  // namespace concerto
