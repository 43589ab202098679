// The class behind `drive_rank`. collective_driver.cpp has its loop and the effects of every level, and
// relaxed/relaxed_driver.cpp those of the relaxed levels.
#pragma once

#include <atomic>
#include <chrono>
#include <deque>
#include <functional>
#include <optional>
#include <vector>

#include "base/progress/activity.hpp"
#include "cluster/exchange/critical_path.hpp"
#include "cluster/exchange/rank_steps.hpp"
#include "cluster/exchange/work_queue.hpp"
#include "cluster/relaxed/peer_mail.hpp"
#include "cluster/sync/collective_driver.hpp"
#include "comm/nccl/device_collectives.hpp"

namespace concerto {

class RankDriver {
 public:
  RankDriver(ShardedTrainer& trainer, Communicator& communicator, const RankRun& run)
      : trainer_(trainer),
        communicator_(communicator),
        run_(run),
        in_place_(run.may_exchange_in_place && !run.node.deadlines ? device_collectives(communicator) : nullptr),
        node_(run.node, run.group.incarnation) {
    if (node_.deadlines() != nullptr)
      mail_.emplace(communicator, run.relaxed.number, run.relaxed.most_silent_seconds, *run.relaxed.meter);
  }
  RankOutcome run();

 private:
  using Clock = std::chrono::steady_clock;
  /// What others wait for of this rank.
  enum class Debt : std::uint8_t { kNone, kOfNode, kOfStep };
  struct PendingExchange {
    OperationHandle handle;
    std::function<void()> done;
  };
  /// What the compute lane does in one go at a relaxed level, and the results.
  struct RelaxedTurn {
    std::vector<InstallRows> installs;
    std::vector<RunStep> steps;
    std::vector<double> drifts;              ///< By installation.
    std::vector<std::vector<Piece>> pieces;  ///< By step.
  };

  [[nodiscard]] Tick now() const { return std::chrono::duration_cast<Tick>(Clock::now() - origin_); }
  [[nodiscard]] std::function<bool()> link_check() const {
    if (in_place_ == nullptr) return nullptr;
    return [link = &communicator_] { return link->failure().has_value(); };
  }
  [[nodiscard]] double computed_seconds() const {
    return trainer_.compute_seconds() + run_.watch.held_seconds() - waited_seconds_;
  }
  void loop();
  void look_at_exchanges();
  void read_mail();
  void begin_relaxed_turn();
  void compute_turn(RelaxedTurn& turn);
  void end_turn(RelaxedTurn& turn);
  void compare_speeds(const InstallRows& e);
  [[nodiscard]] bool is_asked_to_adjourn() const { return wants_rebalancing_ || run_.group.is_superseded(); }
  [[nodiscard]] std::uint64_t bytes_sent() const {
    return communicator_.counters().bytes_sent + (mail_ ? mail_->bytes_sent() : 0);
  }
  void perform_effects();
  void report(Debt debt);
  void fail(Failure failure);
  void keep_what_came();
  void end_epoch(bool goes_on);
  void gather_snapshot(std::uint32_t epoch, const std::function<void()>& go_on);
  void exchange_replicas(std::uint32_t epoch);
  void hold_replicas();
  /// On the compute lane, before a step. False: the run has failed meanwhile.
  [[nodiscard]] bool sit_out_pause() const;
  /// On the compute lane: lets this thread start an operation, and waits for it.
  void exchange_for_lane(const std::function<OperationHandle(const OperationTag&)>& start);
  [[nodiscard]] OperationHandle start_round(const OperationTag& tag, Transfer& transfer) {
    return transfer.is_in_place() ? in_place_->exchange_in_place(tag, transfer.pieces(), transfer.order())
                                  : communicator_.exchange(tag, transfer.pieces());
  }
  [[nodiscard]] WorkerLink make_link();

  void perform(const ExchangeFacts& e) {
    if (trainer_.has_facts()) return node_.facts_exchanged();
    exchange(trainer_.facts(), e.operation, Purpose::kDataFacts, [this] {
      trainer_.take_facts();
      node_.facts_exchanged();
    });
  }
  void perform(const BeginSweep& e);
  void perform(const SendMessage& e) { mail_.value().queue(e); }
  void perform(const RunStep& e) {
    if (e.order) return turn_.steps.push_back(e);
    compute(
        [this, e] {
          if (!sit_out_pause()) return;
          run_.watch.paced(e.step.epoch, e.step.side, [&] { trainer_.run_step(e.step); });
          log(trainer_.changed_rows(e.step));
        },
        [this, e] { node_.step_finished(e.step); });
  }
  void perform(const InstallRows& e) {
    if (e.pieces) return turn_.installs.push_back(e);
    compute([this, e] { run_.watch.paced(e.step.epoch, e.step.side, [&] { trainer_.install(e.step); }); },
            [this, e] {
              std::erase(uninstalled_, e.step);
              node_.rows_installed(e.step);
            });
  }
  void perform(const MeasureEpoch& e);
  void measure(const MeasureEpoch& e);
  void perform(const DecideEpoch& e);
  void perform(const ExchangeRows& e) {
    const OperationTag tag{run_.membership, e.step.side == Side::kUsers ? Purpose::kUserRows : Purpose::kItemRows,
                           e.operation, 0};
    await(start_round(tag, trainer_.transfer(e.step)), [this, step = e.step] {
      uninstalled_.push_back(step);
      node_.rows_exchanged(step);
    });
  }
  void perform(const ExchangeSums& e) {
    exchange(trainer_.sums(), e.operation, Purpose::kEpochSums, [this] { node_.sums_exchanged(); });
  }
  void perform(const PrepareResult&) {
    enter_phase(JobPhase::kEvaluating);
    compute([this] { trainer_.prepare_result(); }, [this] { node_.result_prepared(); });
  }
  void perform(const ExchangeResult& e) {
    exchange(trainer_.result(), e.operation, Purpose::kResultRows, [this] { node_.result_exchanged(); });
  }
  void perform(const MeasureResult&) {
    compute([this] { trainer_.measure_result(); }, [this] { node_.result_measured(); });
  }
  void perform(const TakeResult&) {
    compute([this] { trainer_.take_result(); }, [this] { node_.result_taken(); });
  }
  void perform(const MeetAtEnd& e) {
    const OperationTag tag{run_.membership, Purpose::kEndOfTraining, e.operation, 0};
    await(communicator_.barrier(tag), [this] { node_.met_at_end(); });
  }
  static void perform(const FinishRun&) {}

  /// Does `work` on the compute lane, then `finished` on this thread.
  void compute(std::function<void()> work, std::function<void()> finished);
  void log(const std::vector<TableRows>& changed) {
    if (run_.watch.versions == nullptr) return;
    for (const auto& [side, rows] : changed) run_.watch.versions->add(side, rows, trainer_.host_table(side));
  }
  void exchange(const Exchange& what, std::uint64_t operation, Purpose purpose, std::function<void()> done);
  /// Does `done` on this thread when the operation is done.
  void await(OperationHandle operation, std::function<void()> done);

  ShardedTrainer& trainer_;
  Communicator& communicator_;
  const RankRun& run_;
  DeviceCollectives* in_place_;  ///< null: steps exchange host memory
  Clock::time_point origin_ = Clock::now();
  WorkQueue events_;
  Doorbell bell_{events_};
  Node node_;
  std::optional<PeerMail> mail_;  ///< At a relaxed level.
  RelaxedTurn turn_;              ///< Collects the node's effects for the next turn.
  bool has_broken_link_ = false;
  std::uint32_t iteration_ = 0;  ///< Of the present sweep. Only the compute lane uses it.
  std::atomic<bool> wants_rebalancing_ = false;
  std::deque<PendingExchange> exchanges_;
  std::vector<StepId> uninstalled_;  ///< whose rows have come
  ReplicaExchange replicas_;
  std::vector<OperationHandle> replica_receipts_;  ///< of replicas_.others
  std::size_t replicas_under_way_ = 0;
  std::atomic<bool> awaits_peers_ = false;  ///< the steps of the epoch have ended here
  bool awaits_replicas_ = false;            ///< the epoch is measured
  std::atomic<bool> has_failed_{false};     ///< the compute lane begins nothing more
  std::optional<FailRun> failed_work_;      ///< written by the compute lane before it sets that
  bool is_own_failure_ = false;             ///< this thread knows of that
  Tick next_report_{0};
  std::uint64_t bytes_before_ = communicator_.counters().bytes_sent;  ///< Preparing the data belongs to no epoch.
  double waited_seconds_ = 0.0;  ///< The time that compute effects have waited for other workers.
  double computed_before_epoch_ = computed_seconds();
  std::vector<double> epoch_seconds_;  ///< by worker

  /// A failed exchange may use its buffers until it is aborted, so it has copies of those of the compute lane.
  std::vector<std::byte> team_given_;
  std::vector<std::byte> sorted_bytes_;  ///< The buffer of the all-gather that is under way.
  std::vector<std::byte> team_received_;
  std::uint64_t team_exchanges_ = 0;
  RankOutcome outcome_;
  std::optional<ComputeLane> lane_;
};

}  // namespace concerto
