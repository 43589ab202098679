// A rank's training under strong from roster to roster, and the making of the result at every level. It owns the
// trainer, and with it all that this rank holds of the model. What members do after a change is in reconciliation.hpp.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/node/roster.hpp"
#include "concerto/train/sharded.hpp"

#include "cluster/metrics/replication_facts.hpp"
#include "cluster/recovery/reconciliation.hpp"
#include "cluster/sync/collective_driver.hpp"

namespace concerto {

class Assembly;
class Group;

/// What is referred to outlives the training.
struct StrongSetup {
  // NOLINTBEGIN(cppcoreguidelines-avoid-const-or-ref-data-members): arguments, never assigned
  Backend& backend;
  const Dataset& data;
  const SharedHeldOut& test;
  const SharedHeldOut& validation;
  const TrainOptions& options;
  const std::optional<WarmStart>& warm_start;
  // NOLINTEND(cppcoreguidelines-avoid-const-or-ref-data-members)
  /// `rank` is this rank's number. `ranks`, `rounds` and `collective` are the founders', also on a rank that joins.
  ShardedOptions sharding;
  std::uint32_t replicas = 0;  ///< of users under sgd, the owner's included; 0: members never change
};

/// Each may be empty.
struct StrongHooks {
  std::function<void(const EpochRecord&)> on_epoch;
  std::stop_token stop;
  StepWatch watch;
  RunSnapshots* snapshots = nullptr;
  /// On all members, when they have reconciled after a change, right before the first step. It may use the
  /// communicator; trainer() has the new plan.
  std::function<void(Communicator&, const RecoveryFacts&)> on_resumed;
  /// The newest sound snapshot that this rank can read; asked on the first member. From another thread.
  ReadState read_snapshot;
  /// On all members, before adopted blocks are measured as that epoch: what was found of the epochs before.
  std::function<AdoptedCourse(Communicator&, std::uint32_t epoch)> agree_on_course;
  std::function<void()> on_finished;  ///< If it is set, it proposes the next stage instead of kPublishing.
  /// Returns the time since training began. If it is set, blocks of users move from slow workers to fast ones.
  std::function<double()> lease_clock;
  bool may_exchange_in_place = true;
  /// The compute thread calls this at the end of each epoch. If it returns true on any worker, all of them pause, and
  /// `on_adjourned` of that worker must propose a membership view under which they connect again.
  std::function<bool()> adjourns;
  std::function<void()> on_adjourned;
  /// If it is set, no further epoch is trained. Every worker gets the whole state instead, unless no epoch is complete,
  /// and the run returns to kStarting.
  std::function<void(TrainingState)> take_state;
};

/// What training under another level has left on this rank.
struct AdoptedBlocks {
  FactorTable users;
  FactorTable items;
  std::span<const float> user_rates;  ///< sgd: of all rows
  std::span<const float> item_rates;
  /// Where users are apart: the blocks of them that are final here, as their owner or as a replica.
  std::optional<std::vector<RowRange>> held_users;
  std::vector<EpochRecord> records;  ///< of the epochs before `epochs`
  std::uint32_t epochs = 0;          ///< complete, the same on all ranks; 0: nothing is to be kept
  bool was_stopped = false;          ///< this rank was asked to
  bool is_closed = false;            ///< See ShardedTrainer::close_adopted.
};

/// The members of a roster, connected.
struct ConnectedRoster {
  std::span<const Roster> history;  ///< from the first roster to this one
  Communicator& communicator;       // NOLINT(*-ref-data-members): an argument
  std::vector<std::string> hosts;   ///< by rank; empty: one machine
  GroupLink group;
};

/// From one thread. Whatever reads entries throws Error{kCorrupt} where this rank's are damaged.
class StrongTraining {
 public:
  /// Holds nothing, and reads nothing yet.
  explicit StrongTraining(StrongSetup setup);

  /// Fewer workers than this wait for more instead of training, so no blocks move to them. The same on all members.
  void set_least_workers(Rank least) noexcept { least_workers_ = least; }
  /// Reads the entries of this worker among all initial workers.
  void load_as_founder();
  /// kStarting, by all members: drops what is held, takes the roster's share, and exchanges the facts of the data
  /// (Purpose::kRecovery).
  void start(const Group& group, const Roster& roster, Communicator& communicator);
  void start(std::span<const Roster> history, Communicator& communicator);
  /// Then, under strong: this rank holds that state, or the initial one.
  void begin(std::optional<TrainingState> from);
  /// Under other levels, when training has ended or failed: this rank holds these blocks. Needs a trainer.
  void adopt(AdoptedBlocks blocks);

  /// kTraining under strong, and kConcluding: reconciles, trains, makes the result and proposes kPublishing; or hands
  /// over and departs. Returns when `roster` has a successor. Throws Regroup, the group's end, or what an exchange has
  /// met; a failure of a step has been given to Group::give_up().
  void train(Group& group, Assembly& assembly, const Roster& roster, const StrongHooks& hooks);

  enum class Ending : std::uint8_t {
    kFinished,     ///< every member has the result
    kAdjourned,    ///< for a newer roster, with nothing lost
    kHandedOver,   ///< those who leave may go
    kGathered,     ///< every member has the whole state
    kInterrupted,  ///< an exchange or a step has failed, or the roster is void
  };
  /// What train() does between connecting and proposing. Error where reconciling fails.
  [[nodiscard]] Ending train(const ConnectedRoster& formation, const StrongHooks& hooks);

  /// kPublishing, once: the result. It is the same on all members, except that partitioned users are partial.
  [[nodiscard]] TrainResult finish();
  /// Makes trainer().plan() and share() those of `roster`, alone: after finish(), or on a rank that holds nothing.
  void follow(const Group& group, const Roster& roster);
  /// Fills in schedule, bytes and seconds of training under strong, over all rosters.
  void describe(ReplicationFacts& facts) const;
  /// For each roster of `history`: how many blocks it gave to other owners.
  [[nodiscard]] std::vector<std::uint32_t> blocks_moved(std::span<const Roster> history) const;
  [[nodiscard]] LeaseFacts lease_facts(std::span<const Roster> history) const;
  /// The users that this worker owns under `roster`.
  [[nodiscard]] std::vector<RowRange> own_users(const Group& group, const Roster& roster) const;

  /// After load_as_founder(), start(), follow() or a reconciliation. start() may make another.
  [[nodiscard]] ShardedTrainer& trainer() const;
  /// As ShardedTrainer's, at any point before finish(); 0 on a rank that holds nothing.
  [[nodiscard]] std::uint32_t kept_epoch() const noexcept;
  [[nodiscard]] Salvage salvage() const { return trainer().salvage(); }

 private:
  [[nodiscard]] ShardedOptions sharding_of(std::span<const Roster> history) const;
  [[nodiscard]] std::vector<Rank> successors_in(const ConnectedRoster& formation) const;
  [[nodiscard]] bool saves_epochs(const ConnectedRoster& formation) const;
  void load(const ShardedOptions& sharding);
  [[nodiscard]] RecoveryFacts recover(const ConnectedRoster& formation, const StrongHooks& hooks);
  [[nodiscard]] Ending drive(const ConnectedRoster& formation, const StrongHooks& hooks);
  void gather_state(const ConnectedRoster& formation, const StrongHooks& hooks);
  /// Returns the function for RankRun::rebalances.
  [[nodiscard]] auto make_balancer(const Roster& roster, const StrongHooks& hooks);

  StrongSetup setup_;
  Rank least_workers_ = 1;
  std::unique_ptr<ShardedTrainer> trainer_;
  bool holds_ = false;        ///< the trainer has a state of this run
  bool was_stopped_ = false;  ///< of adopted blocks
  std::optional<std::uint32_t>
      told_epoch_;        ///< the last that on_epoch has got, or that was complete when this rank began
  RecoveryFacts untold_;  ///< of reconciliations since on_resumed was last called
  RankOutcome total_;
  MoveFacts moves_;
  std::optional<std::string> order_;  ///< of leases, for which the workers have adjourned
  std::string order_reason_;
};

}  // namespace concerto
