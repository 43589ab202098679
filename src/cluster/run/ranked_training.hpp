// Runs one worker's part of a job. The main loop performs the stage of the newest membership view, and repeats it under
// the next view if the members change meanwhile.
#pragma once

#include <cstdint>
#include <exception>
#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/comm/communicator.hpp"
#include "concerto/comm/job_environment.hpp"
#include "concerto/node/roster.hpp"

#include "cluster/control/level_change/level_change_meter.hpp"
#include "cluster/membership/assembly.hpp"
#include "cluster/membership/group.hpp"
#include "cluster/membership/membership_log.hpp"
#include "cluster/reads/replica_server.hpp"
#include "cluster/rendezvous/ranked_inputs.hpp"
#include "cluster/rendezvous/run_origin.hpp"
#include "cluster/run/asynchronous_training.hpp"
#include "cluster/run/progress_reporter.hpp"
#include "cluster/sync/strong_training.hpp"

namespace concerto {

/// One worker's part of a run. It must be used from one thread, unless a method says otherwise.
class RankedTraining {
 public:
  /// The inputs and the backend must outlive this object. Call `found` or `join` first.
  RankedTraining(std::shared_ptr<Group> group, std::shared_ptr<GroupConnector> assembly, const WorkerInputs& inputs,
                 Backend& backend);
  /// Loads this worker's rows and the first state, and proposes to train. It belongs within attempt_stage, and if the
  /// members change before they agree, they start again with new objects.
  void found(const Roster& roster);
  /// Takes the place of `found` on a worker that has joined a run which is already training.
  void join();
  /// See `GroupSetup::rollback_refusal`. It may be called from another thread.
  [[nodiscard]] std::string refuse_rollback(const std::string& snapshot) const;

  /// Publishes the result. All members call it, and call it again if a worker is lost. It returns the run's exit
  /// status, and must not return on any member before everything is written.
  using Publish = std::function<int(const Roster&, Communicator&)>;
  /// Returns when the run is done. Otherwise throws the reason why the run has ended for this worker, which the others
  /// know by then.
  void run(const TrainObserver& shown, const Publish& publish);

  /// Returns the inputs of the refit once it has begun, and the first inputs until then.
  [[nodiscard]] const WorkerInputs& inputs() const noexcept { return refit_inputs_ ? *refit_inputs_ : first_inputs_; }
  [[nodiscard]] const WorkerInputs& first_inputs() const noexcept { return first_inputs_; }
  [[nodiscard]] bool is_refitting() const noexcept { return refit_inputs_.has_value(); }
  /// The result from before the refit, without factors. It is empty on a worker that joined later.
  [[nodiscard]] const TrainResult& first_result() const noexcept { return first_result_; }
  [[nodiscard]] const FounderOrigin& founder() const noexcept { return origin_.founder; }
  /// Returns the time since the process of the first rank 0 started. This compares the wall clocks of two machines.
  [[nodiscard]] double seconds() const;
  /// Returns `Group::roster()`. It may be called from any thread.
  [[nodiscard]] Roster roster() const { return group_->roster(); }
  [[nodiscard]] const std::string& mark() const noexcept { return group_->run_id(); }
  [[nodiscard]] const JobStore& meeting_place() const noexcept { return group_->setup().meeting_place; }
  [[nodiscard]] bool is_partitioned() const noexcept { return layout_.is_partitioned; }
  [[nodiscard]] Side partitioned_side() const noexcept { return layout_.partitioned_side(); }
  [[nodiscard]] bool has_ended(GroupEnd::Kind kind) const;

  // The following methods may be used from the first call of `publish` on.
  /// Returns the result, which is the same on all members, except that each has only its part of a partitioned matrix.
  [[nodiscard]] TrainResult& result() noexcept { return result_; }
  /// Returns the trainer, which has the plan and this worker's interactions under the current view.
  [[nodiscard]] const ShardedTrainer& trainer() const { return strong_->trainer(); }
  /// Frees this worker's interactions. They are read again if `publish` is called again.
  void release_share() { strong_->trainer().release_entries(); }
  /// The roster under which publishing began.
  [[nodiscard]] Roster first_of_publishing() const;
  /// Returns the position in `roster` of the member that has been in the run the longest. The report uses its bytes and
  /// seconds.
  [[nodiscard]] Rank eldest(const Roster& roster) const;
  [[nodiscard]] const ReplicationFacts& replication() const noexcept { return facts_; }
  [[nodiscard]] MembershipFacts membership() const;
  /// All members call this after the model is written.
  void measure_critical_path(RankSteps& steps);
  [[nodiscard]] monitor::JobWatch* watch() { return reporter_.job_watch(); }
  /// Throws if the run may have continued without this worker. Call this before an irreversible action.
  void confirm();

  // The following methods are for use after `run()` has thrown. They do not involve other workers.
  /// Returns whether the cause was the loss of a worker or the store, rather than an error in some worker's own work.
  [[nodiscard]] bool has_lost_touch() const noexcept { return has_lost_touch_; }
  /// See `ShardedTrainer::kept_epoch()`.
  [[nodiscard]] std::uint32_t kept_epoch() const noexcept;
  [[nodiscard]] Salvage salvage();

 private:
  void make_strong_training();
  [[nodiscard]] AsynchronousSetup asynchronous_setup(const DialSetting& setting);
  void load_as_founder();
  void take_origin();
  void watch_steps();
  [[nodiscard]] std::string transport_name(Communicator& communicator) const;

  void attempt(const std::function<void()>& stage);

  void start(const Roster& roster);
  void end_training(const Roster& roster);
  void begin_refit(const Roster& roster, const TrainObserver& observer);
  void take_refit_inputs();
  void agree_on_layout(RankSteps& steps);
  [[nodiscard]] std::optional<std::vector<RowRange>> needed_users(const Roster& roster);
  [[nodiscard]] bool is_asynchronous() const;
  [[nodiscard]] double seconds_of_training() const;
  [[nodiscard]] bool are_epochs_measured() const;
  void make_asynchronous_training(const Roster& roster, std::optional<TrainingState> from);
  void train_asynchronously(const Roster& roster, const TrainObserver& observer);
  void adopt_blocks(const Roster& roster);
  void train_by_collectives(const Roster& roster, const TrainObserver& observer);
  void follow_with_snapshots(const Roster& roster, Communicator& communicator) const;
  [[nodiscard]] std::optional<TrainingState> last_snapshot(std::span<const RowRange> users) const;
  void take_result(const TrainObserver& observer);
  void gather_facts(const Roster& roster, Communicator& communicator);

  // These are defined in layout_change.cpp.
  /// Whether the job is partitioned under control = "auto".
  [[nodiscard]] bool can_change_layout() const;
  void agree_on_room(RankSteps& steps);
  void serve_level_requests(const Roster& roster, StrongHooks& hooks);
  /// Returns the change that an operator is waiting for. A request that cannot change anything is answered at once.
  [[nodiscard]] std::optional<DialWish> take_level_request(const Roster& roster);
  [[nodiscard]] std::string refuse_replicas(const Roster& roster, const DialSetting& setting);
  /// Changes to the replicated layout if the level was relaxed before `start`, which is a view of the stage kStarting.
  void follow_level(const Roster& start);

  const JobEnvironment& job_;
  WorkerInputs first_inputs_;
  std::optional<WorkerInputs> refit_inputs_;
  TrainResult first_result_;
  Backend& backend_;
  const Log& log_;
  std::stop_token stop_;
  Rank founders_;
  ShardedOptions layout_;
  RunOrigin origin_;
  bool has_changed_layout_ = false;
  Rank least_to_replicate_ = 1;            ///< The largest `MemoryCheckResult::least_to_replicate` of any member.
  std::optional<TrainingState> gathered_;  ///< It is kept until the new layout trains, because a start may be repeated.

  std::unique_ptr<Pace> pace_;
  std::unique_ptr<VersionLog> versions_;
  TrainResult result_;
  bool has_result_ = false;
  bool has_lost_touch_ = false;
  ReplicationFacts facts_;
  BlocksWithoutCopy without_copy_;

  std::unique_ptr<StrongTraining> strong_;  // outlives the exchanges, which use its buffers
  ProgressReporter reporter_;
  std::shared_ptr<Group> group_;
  std::shared_ptr<void> reporting_;
  std::unique_ptr<MembershipLog> changes_;
  std::unique_ptr<ReplicaServer> readers_;
  LevelChangeMeter dial_meter_;
  std::unique_ptr<AsynchronousTraining> asynchronous_;
  std::shared_ptr<GroupConnector> assembly_;
};

}  // namespace concerto
