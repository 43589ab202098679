// Training as one rank of a job: the loop that does what the newest roster's stage asks for, and does it anew under
// the next roster where members have changed meanwhile.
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

#include "cluster/checkpoint/run_snapshots.hpp"
#include "cluster/membership/assembly.hpp"
#include "cluster/membership/group.hpp"
#include "cluster/membership/membership_log.hpp"
#include "cluster/membership/roster.hpp"
#include "cluster/metrics/relaxed_meter.hpp"
#include "cluster/reads/replica_server.hpp"
#include "cluster/rendezvous/ranked_inputs.hpp"
#include "cluster/rendezvous/run_origin.hpp"
#include "cluster/run/progress_reporter.hpp"
#include "cluster/sync/strong_training.hpp"
#include "comm/communicator.hpp"
#include "comm/job_environment.hpp"

namespace concerto {

/// A rank's part of a run. From one thread.
class RankedTraining {
 public:
  /// The inputs and the backend outlive this. One of the next two functions must be called first.
  RankedTraining(std::shared_ptr<Group> group, std::shared_ptr<GroupConnector> assembly, const WorkerInputs& inputs,
                 Backend& backend);
  /// Loads this worker's rows and the first state, and proposes to train. It belongs within attempt_stage, and if the
  /// members change before they agree, they start again with new objects.
  void found(const Roster& roster);
  /// For a worker that has joined a run which is already training.
  void join();
  /// See GroupSetup::rollback_refusal.
  [[nodiscard]] std::string refuse_rollback(const std::string& snapshot) const;

  /// Trains until the run has a result, which is the same on all members, except that a partitioned matrix is a partial
  /// table. Otherwise throws why the run is over for this rank, which the others know by then.
  [[nodiscard]] TrainResult train(const TrainObserver& shown);
  /// Calls `work` with all members until the run is done, and again after each loss. `work` returns the run's exit
  /// status, and on no member before all is written. Throws as `train` does.
  void publish(const std::function<int(const Roster&, Communicator&)>& work);

  /// Those of the refit, once it has begun.
  [[nodiscard]] const WorkerInputs& inputs() const noexcept { return refit_inputs_ ? *refit_inputs_ : first_inputs_; }
  [[nodiscard]] const WorkerInputs& first_inputs() const noexcept { return first_inputs_; }
  [[nodiscard]] bool is_refitting() const noexcept { return refit_inputs_.has_value(); }
  /// The result from before the refit, without factors. It is empty on a worker that joined later.
  [[nodiscard]] const TrainResult& first_result() const noexcept { return first_result_; }
  [[nodiscard]] const FounderOrigin& founder() const noexcept { return origin_.founder; }
  /// Since the founder's process began, by the clocks of its machine and of this one.
  [[nodiscard]] double seconds() const;
  /// As of Group; from any thread.
  [[nodiscard]] Roster roster() const { return group_->roster(); }
  [[nodiscard]] const std::string& mark() const noexcept { return group_->run_id(); }
  [[nodiscard]] const JobStore& meeting_place() const noexcept { return group_->setup().meeting_place; }
  [[nodiscard]] bool is_partitioned() const noexcept { return layout_.is_partitioned; }
  [[nodiscard]] bool is_partitioned(Side side) const noexcept {
    return layout_.partitions(side, inputs().options.traits().solves_rows);
  }
  /// Returns whether 8-bit changes would save most of the traffic.
  [[nodiscard]] bool sends_mostly_rows() const noexcept {
    return !layout_.has_wide_rows() && layout_.fetch_rounds == 0 && inputs().options.traits().solves_rows;
  }
  [[nodiscard]] Side home_side() const noexcept { return layout_.home; }
  [[nodiscard]] bool has_ended(GroupEnd::Kind kind) const;

  // Once `train` has returned.
  /// With the plan and the share of the roster.
  [[nodiscard]] const ShardedTrainer& trainer() const { return strong_->trainer(); }
  /// Frees that share. It is read again after a loss.
  void release_share() { strong_->trainer().release_entries(); }
  /// The roster under which publishing began.
  [[nodiscard]] Roster first_of_publishing() const;
  /// The place in `roster` of the member that has seen most of the run: the report has its bytes and seconds.
  [[nodiscard]] Rank eldest(const Roster& roster) const;
  [[nodiscard]] const ReplicationFacts& replication() const noexcept { return facts_; }
  [[nodiscard]] MembershipFacts membership() const;
  /// All members call this after the model is written.
  void measure_critical_path(RankSteps& steps);
  [[nodiscard]] monitor::JobWatch* watch() { return reporter_.job_watch(); }
  /// Before what cannot be taken back: throws if the run may have gone on without this rank.
  void confirm();

  // After train() or publish() has thrown; each rank by itself.
  /// Was a rank or the store lost, rather than some rank's own work in vain?
  [[nodiscard]] bool has_lost_touch() const noexcept { return has_lost_touch_; }
  /// As of ShardedTrainer.
  [[nodiscard]] std::uint32_t kept_epoch() const noexcept;
  [[nodiscard]] Salvage salvage();

 private:
  void make_strong_training();
  void load_as_founder();
  void take_origin();
  void watch_steps();
  [[nodiscard]] std::string transport_name(Communicator& communicator) const;

  void attempt(const std::function<void()>& stage);
  /// Throws unless this worker can work under `now`.
  void check_roster(const Roster& now);

  void start(const Roster& roster);
  void end_training(const Roster& roster);
  void begin_refit(const Roster& roster);
  void take_refit_inputs();
  void agree_on_layout(RankSteps& steps);
  [[nodiscard]] RunSnapshots::NeededRows needed_rows(const Roster& roster);
  [[nodiscard]] double seconds_of_training() const;
  void train_epochs(const Roster& roster, const TrainObserver& observer);
  void follow_with_snapshots(const Roster& roster, Communicator& communicator) const;
  [[nodiscard]] std::optional<TrainingState> last_snapshot(Side side, std::span<const RowRange> rows) const;
  void take_result();
  void gather_facts(const Roster& roster, Communicator& communicator);

  // These are defined in level_requests.cpp.
  void serve_level_requests(const Roster& roster, StrongHooks& hooks);
  /// Returns the change that an operator is waiting for. A request that cannot change anything is answered at once.
  [[nodiscard]] std::optional<DialWish> take_level_request(const Roster& roster);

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

  std::unique_ptr<Pace> pace_;
  std::unique_ptr<VersionLog> versions_;
  TrainResult result_;
  bool has_result_ = false;
  bool has_lost_touch_ = false;
  bool has_nccl_ = false;
  ReplicationFacts facts_;

  std::unique_ptr<StrongTraining> strong_;  // outlives the exchanges, which use its buffers
  ProgressReporter reporter_;
  RelaxedMeter relaxed_meter_{[this] { return seconds_of_training(); }, first_inputs_.config.replication.sample_seconds,
                              &reporter_.meter()};
  std::shared_ptr<Group> group_;
  std::shared_ptr<void> reporting_;
  std::unique_ptr<MembershipLog> changes_;
  std::unique_ptr<ReplicaServer> readers_;
  std::shared_ptr<GroupConnector> assembly_;
};

}  // namespace concerto
