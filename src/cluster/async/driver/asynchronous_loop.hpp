// The event loop behind drive_asynchronous(), for the sources that it consists of. Mesh, members and the lane, which is
// the thread of steps, push events; all else happens on the node's thread.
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

#include "concerto/node/link_watch.hpp"

#include "cluster/async/driver/asynchronous_driver.hpp"
#include "cluster/async/driver/asynchronous_messages.hpp"
#include "cluster/async/driver/asynchronous_meter.hpp"
#include "cluster/async/driver/run_service.hpp"
#include "cluster/checkpoint/block_snapshots.hpp"
#include "cluster/exchange/work_queue.hpp"

namespace concerto {

class AsynchronousLoop final : public ServiceHost {
 public:
  /// All outlive this.
  AsynchronousLoop(AsynchronousTrainer& trainer, const BlockPlan& plan, const AsynchronousRun& run)
      : trainer_(trainer),
        plan_(plan),
        run_(run),
        self_(run.node.replicator.self),
        members_(*run.members),
        node_(run.node, plan.blocks),
        links_(self_, run.first_message_within, run.link_silence) {}

  /// Once; as drive_asynchronous().
  AsynchronousOutcome run();

  [[nodiscard]] const AsynchronousNode& node() const override { return node_; }
  [[nodiscard]] const Membership& record() const override { return outcome_.record; }
  [[nodiscard]] double seconds() const override { return run_.seconds_before + meter_.seconds(); }
  [[nodiscard]] RunCounters counters() const override { return meter_.counters(); }
  void act(std::function<void(AsynchronousNode&, AsynchronousEffects&)> event) override;
  bool send(Rank peer, std::uint16_t type, std::vector<std::byte> payload) override;
  void between_steps(std::function<void()> work, std::function<void()> done) override;
  [[nodiscard]] std::function<void()> waker() override { return bell_.ringer(); }
  void propose(std::uint32_t after, RosterChange change, std::string evidence, std::string order) override {
    members_.offer(after, change, evidence, order);
  }

 private:
  using Clock = std::chrono::steady_clock;
  /// As of between_steps().
  struct SideJob {
    std::function<void()> work;
    std::function<void()> done;
  };

  [[nodiscard]] Tick now() const { return std::chrono::duration_cast<Tick>(awake_); }
  [[nodiscard]] std::uint32_t membership() const { return static_cast<std::uint32_t>(outcome_.record.epoch); }

  // asynchronous_effects.cpp
  /// Gives the node an event and performs what comes of it. `received`: the message that the event is.
  void tell(const std::function<void(AsynchronousEffects&)>& event, const ParsedReplicaMessage* received = nullptr);
  /// Likewise, but what is deferred meanwhile stays so.
  void perform_event(const std::function<void(AsynchronousEffects&)>& event, const ParsedReplicaMessage* received);
  void perform(const ReplicaEffect& effect, const ParsedReplicaMessage* received);
  /// The block's state, which this rank has made.
  void log(BlockId block);
  void fail(const std::string& message, Rank blamed, ErrorReason reason = ErrorReason::kOther) {
    node_.judge().decide({{FailureKind::kAborted, message}, blamed, false, reason});
  }

  // asynchronous_links.cpp
  [[nodiscard]] MeshEvents mesh_events();
  /// Nullptr: none has messages of that type.
  [[nodiscard]] RunService* service_of(std::uint16_t type) const;
  void receive(Rank peer, ConnectionNumber connection, const Message& message);
  /// False: it makes no sense.
  [[nodiscard]] bool take(Rank peer, const Message& message);
  [[nodiscard]] bool take_of_replicator(Rank peer, const Message& message);
  void send(const ReplicaEffect& effect, std::span<const FrontierEntry> frontiers);
  /// False: the queue is full, and on_room follows.
  [[nodiscard]] bool send(Rank peer, Outgoing outgoing);
  /// Where the queue is full it is lost.
  void post(Rank peer, std::uint16_t type, std::vector<std::byte> payload);
  void send_gram_part(const BlockStep& step);
  void send_sign_of_life(Rank peer) { post(peer, mesh_type::kSignOfLife, outcome_.recovered.encode()); }
  [[nodiscard]] BlockSnapshots::Send snapshot_sender() {
    return [this](Rank peer, std::vector<std::byte> message) { post(peer, mesh_type::kSnapshot, std::move(message)); };
  }

  // asynchronous_lane.cpp
  [[nodiscard]] bool may_step() const;
  /// At the end of each turn of the loop: the only place where steps become allowed.
  void resume_steps();
  /// Gives an idle lane its next work.
  void feed_lane();
  void on_lane(std::function<void()> work);
  /// From the lane: `publish` runs on the node's thread, as soon as this rank has its lease.
  void hand_in(std::function<void()> publish);
  void begin(const BlockStep& step);
  void step_done(const BlockStep& step, double seconds);
  /// Waits for the lane.
  void close_lane();
  [[nodiscard]] Heartbeat heartbeat(bool owes);
  void sweep_done(SweepClock sweep);
  void recover(const BlockStep& step);

  // asynchronous_driver.cpp
  /// False: training is over.
  [[nodiscard]] bool follow_members();
  void follow_record(const Membership& record);
  void answer_members();
  void watch();
  void tick();
  void send_marker_if_due();
  [[nodiscard]] std::chrono::milliseconds longest_sleep() const;
  /// That every block is in, less those that were skipped.
  [[nodiscard]] SweepClock complete_sweeps() const;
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
  std::map<Rank, Incarnation> lives_;  ///< at their other ends
  AsynchronousOutcome outcome_;
  AsynchronousMeter meter_{trainer_, plan_, run_, outcome_};
  std::atomic<bool> has_news_{true};  ///< of the members
  std::size_t peers_ = 0;
  bool owns_users_ = false;
  bool is_paused_ = false;
  bool is_stopping_ = false;
  // The last record under which each was told.
  std::uint64_t told_record_ = 0;
  std::uint64_t told_resumed_ = 0;
  std::uint64_t told_departure_ = 0;
  std::uint64_t told_lost_deltas_ = 0;
  Clock::time_point watched_ = Clock::now();
  Clock::time_point ticked_ = watched_;
  Clock::duration awake_{0};  ///< the time in which a verdict on a silent rank could have come
  std::uint64_t ticks_ = 0;
  SweepClock swept_ = 0;
  double swept_at_ = 0.0;
  bool is_performing_ = false;
  std::deque<std::function<void(AsynchronousNode&, AsynchronousEffects&)>> deferred_;  ///< until that is over
  bool are_steps_allowed_ = true;                                                      ///< as the node was told
  bool is_briefing_ = false;       ///< services are being told what they must know before the next step
  bool is_lane_busy_ = false;      ///< until what came of its work has been performed
  std::deque<SideJob> side_jobs_;  ///< not begun
  bool is_at_side_job_ = false;
  std::optional<BlockStep> next_step_;  ///< that the node has begun, and the lane not yet
  std::function<void()> unpublished_;   ///< as of hand_in()
  std::unique_ptr<Mesh> mesh_;
  std::optional<ComputeLane> lane_;
};

}  // namespace concerto
