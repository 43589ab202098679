// The event loop behind `drive_asynchronous`, declared for the source files that implement it. The mesh, the membership
// code and the compute thread (the lane) push events to a queue. Everything else happens on the node's thread.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "cluster/async/driver/asynchronous_driver.hpp"
#include "cluster/async/driver/asynchronous_messages.hpp"
#include "cluster/async/driver/asynchronous_meter.hpp"
#include "cluster/async/driver/run_service.hpp"
#include "cluster/async/protocol/link_watch.hpp"
#include "cluster/checkpoint/block_snapshots.hpp"
#include "cluster/exchange/work_queue.hpp"

namespace concerto {

class AsynchronousLoop final : public ServiceHost {
 public:
  /// All arguments must outlive this object.
  AsynchronousLoop(AsynchronousTrainer& trainer, const BlockPlan& plan, const AsynchronousRun& run)
      : trainer_(trainer),
        plan_(plan),
        run_(run),
        self_(run.node.replicator.self),
        members_(*run.members),
        node_(run.node, plan.blocks),
        links_(self_, run.first_message_within, run.link_silence) {}

  /// Runs the loop as `drive_asynchronous` describes. Call it only once.
  AsynchronousOutcome run();

  [[nodiscard]] const AsynchronousNode& node() const override { return node_; }
  [[nodiscard]] const Membership& record() const override { return outcome_.record; }
  [[nodiscard]] double seconds() const override { return run_.seconds_before + meter_.seconds(); }
  [[nodiscard]] RunCounters counters() const override { return meter_.counters(); }
  void submit_event(std::function<void(AsynchronousNode&, AsynchronousEffects&)> event) override;
  bool send(Rank peer, std::uint16_t type, std::vector<std::byte> payload) override;
  void run_between_steps(std::function<void()> work, std::function<void()> done) override;
  [[nodiscard]] std::function<void()> waker() override { return bell_.ringer(); }
  void propose_roster(std::uint32_t after, RosterChange change, std::string evidence, std::string order) override {
    members_.offer(after, change, evidence, order);
  }

 private:
  using Clock = std::chrono::steady_clock;
  /// The arguments of one call of `run_between_steps`.
  struct SideJob {
    std::function<void()> work;
    std::function<void()> done;
  };

  [[nodiscard]] Tick now() const { return std::chrono::duration_cast<Tick>(awake_); }
  [[nodiscard]] std::uint32_t membership_epoch() const { return static_cast<std::uint32_t>(outcome_.record.epoch); }

  // Defined in asynchronous_effects.cpp.
  /// Passes an event to the node and performs its effects, followed by any events that were deferred meanwhile.
  /// `received` is the message that caused the event, if any.
  void dispatch_event(const std::function<void(AsynchronousEffects&)>& event,
                      const ParsedReplicaMessage* received = nullptr);
  /// Passes one event to the node and performs its effects. Events that are deferred meanwhile stay queued.
  void perform_event(const std::function<void(AsynchronousEffects&)>& event, const ParsedReplicaMessage* received);
  void perform(const ReplicaEffect& effect, const ParsedReplicaMessage* received);
  /// Adds the block's current state, which this worker produced, to the version log if there is one.
  void log_version(BlockId block);
  void fail(const std::string& message, Rank blamed, ErrorReason reason = ErrorReason::kOther) {
    node_.judge().decide({{FailureKind::kAborted, message}, blamed, false, reason});
  }

  // Defined in asynchronous_links.cpp.
  [[nodiscard]] MeshEvents mesh_events();
  /// Returns the service that handles this message type, or null if there is none.
  [[nodiscard]] RunService* find_service(std::uint16_t type) const;
  void receive(Rank peer, ConnectionNumber connection, const Message& message);
  /// Dispatches a message by its type. Returns false if the message is invalid.
  [[nodiscard]] bool dispatch_message(Rank peer, const Message& message);
  [[nodiscard]] bool handle_replica_message(Rank peer, const Message& message);
  void send(const ReplicaEffect& effect, std::span<const FrontierEntry> frontiers);
  /// Returns false if the peer's queue is full. `on_room` is called once it has room again.
  [[nodiscard]] bool send(Rank peer, Outgoing outgoing);
  /// Sends a message, or drops it if the peer's queue is full.
  void post(Rank peer, std::uint16_t type, std::vector<std::byte> payload);
  void send_gram_part(const BlockStep& step);
  void send_keep_alive(Rank peer) { post(peer, mesh_type::kKeepAlive, outcome_.recovered.encode()); }
  [[nodiscard]] BlockSnapshots::Send snapshot_sender() {
    return [this](Rank peer, std::vector<std::byte> message) { post(peer, mesh_type::kSnapshot, std::move(message)); };
  }

  // Defined in asynchronous_lane.cpp.
  [[nodiscard]] bool may_step() const;
  /// Lets the node start steps again if nothing prevents it. This is the only function that re-enables steps, and it is
  /// called in each iteration of the loop, after the services are polled.
  void resume_steps();
  /// Gives the compute thread its next task if it is idle.
  void start_next_task();
  void run_compute_task(std::function<void()> work);
  /// Schedules `publish` to run on the node's thread as soon as this worker holds its lease. Called on the compute
  /// thread.
  void publish_when_leased(std::function<void()> publish);
  void begin_step(const BlockStep& step);
  void step_done(const BlockStep& step, double seconds);
  /// Waits for the compute thread to finish, and destroys it.
  void stop_compute_thread();
  [[nodiscard]] Heartbeat heartbeat(bool owes);
  void sweep_done(SweepClock sweep);
  void recover_blocks(const BlockStep& step);

  // Defined in asynchronous_driver.cpp.
  /// Applies membership changes. Returns false if training is over.
  [[nodiscard]] bool poll_membership();
  void apply_membership(const Membership& record);
  void report_to_members();
  void poll_after_event();
  void tick();
  void send_marker_if_due();
  [[nodiscard]] std::chrono::milliseconds longest_sleep() const;
  /// Returns the number of sweeps that all fully replicated blocks have completed, excluding skipped sweeps.
  [[nodiscard]] SweepClock completed_sweeps() const;
  void finish();

  AsynchronousTrainer& trainer_;
  const BlockPlan& plan_;
  const AsynchronousRun& run_;
  Rank self_;
  RunMembers& members_;
  WorkQueue events_;
  Doorbell bell_{events_};
  AsynchronousNode node_;
  LinkWatch links_;
  std::map<Rank, ConnectionNumber> connections_;
  std::map<Rank, Incarnation> peer_incarnations_;  ///< The incarnation of each connected peer.
  AsynchronousOutcome outcome_;
  AsynchronousMeter meter_{trainer_, plan_, run_, outcome_};
  std::atomic<bool> has_membership_change_{true};  ///< True if the membership may have changed.
  std::size_t peers_ = 0;
  bool owns_users_ = false;
  bool is_paused_ = false;
  bool is_stopping_ = false;
  // The numbers of the last membership record that was applied, and of the last one for which each kind of notification
  // was sent.
  std::uint64_t applied_record_ = 0;
  std::uint64_t reported_resumed_ = 0;
  std::uint64_t reported_departure_ = 0;
  std::uint64_t reported_lost_deltas_ = 0;
  Clock::time_point watched_ = Clock::now();
  Clock::time_point ticked_ = watched_;
  /// The elapsed time in which this worker was not paused or suspended, and could have detected a silent peer.
  Clock::duration awake_{0};
  std::uint64_t ticks_ = 0;
  SweepClock swept_ = 0;
  double swept_at_ = 0.0;
  bool is_performing_ = false;
  /// Events that wait until the current effects have been performed.
  std::deque<std::function<void(AsynchronousNode&, AsynchronousEffects&)>> deferred_;
  bool are_steps_allowed_ = true;  ///< The value last passed to the node's `allow_steps`.
  /// True while services are being notified of a membership change or a finished step, and after the loop has ended. No
  /// training step may begin meanwhile.
  bool is_notifying_services_ = false;
  bool is_lane_busy_ = false;      ///< True until the result of the compute thread's task has been processed.
  std::deque<SideJob> side_jobs_;  ///< The side jobs that have not started.
  bool is_at_side_job_ = false;
  std::optional<BlockStep> next_step_;  ///< A step that the node has begun but the compute thread has not.
  std::function<void()> unpublished_;   ///< A callback of `publish_when_leased` that waits for the lease.
  std::unique_ptr<Mesh> mesh_;
  std::optional<ComputeLane> lane_;
};

}  // namespace concerto
