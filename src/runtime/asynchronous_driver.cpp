// The loop around an asynchronous node.
#include "runtime/asynchronous_driver.hpp"

#include <algorithm>
#include <chrono>
#include <limits>
#include <map>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/little_endian.hpp"
#include "concerto/train/salvage.hpp"

#include "runtime/block_snapshots.hpp"
#include "runtime/heartbeat_link.hpp"
#include "runtime/rank_steps.hpp"
#include "runtime/work_queue.hpp"

namespace concerto {
namespace {

using Clock = std::chrono::steady_clock;

/// Types of messages on the mesh.
constexpr std::uint16_t kReplicaType = 0x5200;
constexpr std::uint16_t kRunType = 0x5201;
constexpr std::uint16_t kMarkerType = 0x5202;
constexpr std::uint16_t kSnapshotType = 0x5203;
constexpr auto kTickEvery = std::chrono::milliseconds(100);

double seconds_since(Clock::time_point begin) {
  return std::chrono::duration<double>(Clock::now() - begin).count();
}

std::int64_t microseconds_since_1970() {
  const auto time = std::chrono::system_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::microseconds>(time).count();
}

/// The first byte of a run's message.
constexpr std::byte kReport{0};
constexpr std::byte kDirective{1};
constexpr std::byte kReportThatAsks{2};

std::vector<std::byte> bytes_of(const RunMessage& message) {
  std::vector<std::byte> bytes;
  const std::byte kind = message.is_directive ? kDirective : message.asks_for_end ? kReportThatAsks : kReport;
  append_numbers(bytes, kind, message.phase, message.complete, message.record);
  return bytes;
}

std::optional<RunMessage> parse_run_message(std::span<const std::byte> bytes) {
  LittleEndianReader in(bytes);
  std::byte kind{};
  RunMessage message;
  in.read(kind, message.phase, message.complete, message.record);
  const bool is_known =
      kind <= kReportThatAsks && message.phase <= RunPhase::kFinished && message.complete <= RunPhase::kFinished;
  if (!in.ok() || !in.rest().empty() || !is_known) return std::nullopt;
  message.is_directive = kind == kDirective;
  message.asks_for_end = kind == kReportThatAsks;
  return message;
}

bool changes_state(ReplicaEffectKind kind) {
  using Kind = ReplicaEffectKind;
  return kind == Kind::kInstall || kind == Kind::kReplace || kind == Kind::kMergeReceived ||
         kind == Kind::kMergeWritten || kind == Kind::kMergeSealed || kind == Kind::kMergeOpen;
}

class Driver {
 public:
  Driver(AsynchronousTrainer& trainer, const BlockPlan& plan, const AsynchronousRun& run)
      : trainer_(trainer),
        plan_(plan),
        run_(run),
        self_(run.node.replicator.self),
        node_(run.node, plan.blocks, now()),
        propagation_(plan.blocks.size(), run.node.replicator.ranks),
        samples_(most_samples(run.sampling.rows.size() * trainer.row_values() * sizeof(float))) {}

  AsynchronousOutcome run();

 private:
  [[nodiscard]] Tick now() const { return std::chrono::duration_cast<Tick>(Clock::now() - origin_); }
  [[nodiscard]] MeshEvents mesh_events();
  /// Gives the node an event and performs what comes of it. `received`: the message that the event is.
  void act(const std::function<void(AsynchronousEffects&)>& event, const ParsedReplicaMessage* received = nullptr);
  void perform(const ReplicaEffect& effect, const ParsedReplicaMessage* received);
  void send(const ReplicaEffect& effect, std::span<const FrontierEntry> frontiers);
  /// False: the queue is full, and on_room follows.
  [[nodiscard]] bool send(Rank peer, Outgoing outgoing);
  [[nodiscard]] std::uint32_t membership() const { return static_cast<std::uint32_t>(run_.record.epoch); }
  /// What the effect means for propagation delays.
  void note(const ReplicaEffect& effect);
  void receive(Rank peer, ConnectionNumber connection, const Message& message);
  void begin(const BlockStep& step);
  /// The block's state, if this rank says what it is.
  void log(BlockId block);
  void count_lags(const BlockStep& step);
  void step_done();
  void watch();
  void look_at_meeting();
  void send_marker_if_due();
  [[nodiscard]] BlockSnapshots::Send snapshot_sender() {
    return [this](Rank peer, std::vector<std::byte> message) {
      if (!send(peer, Outgoing(kSnapshotType, membership(), std::move(message)))) node_.refused(peer);
    };
  }
  void take_sample(std::uint64_t number, double seconds, std::int64_t sent_us);
  void fail(const std::string& message, Rank blamed) { node_.judge().failed(message, blamed); }

  void perform(const PublishHeartbeat& effect) { heartbeats_.perform(effect); }
  void perform(const FailRun& effect) {
    heartbeats_.perform(effect);
    outcome_.failure = effect;
  }
  void perform(const AbortCollectives& effect) {
    if (run_.communicator != nullptr) run_.communicator->abort(effect.reason);
  }
  /// FinishRun: the rank lives on, and makes the result with the others. No other comes from this node.
  template <class Other>
  void perform(const Other& /*effect*/) {}

  AsynchronousTrainer& trainer_;
  const BlockPlan& plan_;
  const AsynchronousRun& run_;
  Rank self_;
  Clock::time_point origin_ = Clock::now();
  WorkQueue events_;
  AsynchronousNode node_;
  HeartbeatLink heartbeats_{run_.heartbeats, node_.judge(), events_, [this] { return now(); }};
  PropagationDelay propagation_;
  ConsistencySamples samples_;
  std::map<Rank, ConnectionNumber> connections_;
  AsynchronousOutcome outcome_;
  bool is_finished_ = false;
  bool is_stopping_ = false;
  Tick last_tick_{0};
  std::optional<Clock::time_point> blocked_since_;
  std::optional<BlockStep> step_;
  Clock::time_point begun_ = Clock::now();
  Clock::time_point sweep_begin_ = Clock::now();
  std::vector<std::function<void()>> deferred_;
  OperationHandle meeting_;
  std::unique_ptr<Mesh> mesh_;
  std::optional<ComputeLane> lane_;
};

MeshEvents Driver::mesh_events() {
  MeshEvents events;
  events.on_connected = [this](Rank peer, Incarnation incarnation, ConnectionNumber connection) {
    events_.push([this, peer, incarnation, connection] {
      connections_[peer] = connection;
      act([&](AsynchronousEffects& out) { node_.connected(peer, incarnation, out); });
    });
  };
  events.on_message = [this](Rank peer, ConnectionNumber connection, Message message) {
    events_.push([this, peer, connection, shared = std::make_shared<const Message>(std::move(message))] {
      receive(peer, connection, *shared);
    });
  };
  events.on_disconnected = [this](Rank peer, ConnectionNumber connection, const Failure&) {
    events_.push([this, peer, connection] {
      const auto known = connections_.find(peer);
      if (known == connections_.end() || known->second != connection) return;
      connections_.erase(known);
      node_.disconnected(peer);
    });
  };
  events.on_room = [this](Rank peer, ConnectionNumber connection) {
    events_.push([this, peer, connection] {
      const auto known = connections_.find(peer);
      if (known == connections_.end() || known->second != connection) return;
      act([&](AsynchronousEffects& out) { node_.room(peer, out); });
    });
  };
  events.on_not_reached = [this](Rank peer, const std::string& address, const Failure& failure) {
    events_.push([this, peer, address, why = failure.message] { node_.judge().not_reached(peer, address, why); });
  };
  return events;
}

void Driver::receive(Rank peer, ConnectionNumber connection, const Message& message) {
  const auto known = connections_.find(peer);
  if (known == connections_.end() || known->second != connection) return;
  if (message.type == kRunType) {
    if (const auto parsed = parse_run_message(message.payload)) {
      act([&](AsynchronousEffects& out) { node_.received(peer, *parsed, out); });
      return;
    }
  } else if (message.type == kMarkerType) {
    const bool is_whole = message.payload.size() == 8 && peer == 0 && !run_.sampling.rows.empty();
    const std::uint64_t number = is_whole ? LittleEndianReader(message.payload).number<std::uint64_t>() : 0;
    if (samples_.may_follow(number)) return take_sample(number, 0.0, 0);
  } else if (message.type == kSnapshotType && run_.snapshots != nullptr) {
    if (run_.snapshots->receive(peer, message.payload, node_.replicator(), snapshot_sender())) return;
  } else if (message.type == kReplicaType) {
    if (const auto parsed = parse_replica_message(message.payload)) {
      if (parsed->message.kind == ReplicaMessageKind::kStatus) {
        propagation_.acknowledged(parsed->message.block, peer, parsed->message.version, Clock::now() - origin_);
      }
      bool is_sound = true;
      act([&](AsynchronousEffects& out) { is_sound = node_.received(peer, parsed->message, parsed->frontier, out); },
          &*parsed);
      if (is_sound) return;
    }
  }
  mesh_->reject(peer, connection, fmt::format("a message of type {:#x} that makes no sense", message.type));
}

void Driver::act(const std::function<void(AsynchronousEffects&)>& event, const ParsedReplicaMessage* received) {
  AsynchronousEffects out;
  event(out);
  for (const ReplicaEffect& effect : out.replica.list) {
    if (effect.kind == ReplicaEffectKind::kSend) {
      send(effect, out.replica.frontiers);
    } else {
      note(effect);
      perform(effect, received);
    }
  }
  for (const auto& [peer, message] : out.sends) {
    if (!send(peer, Outgoing(kRunType, membership(), bytes_of(message)))) node_.refused(peer);
  }
  if (out.is_finished) {
    is_finished_ = true;
    outcome_.seconds = seconds_since(begun_);
    meeting_ = run_.communicator->barrier({kFirstMembership, Purpose::kEndOfTraining, 0, 0});
  }
  for (const Effect& effect : out.run) std::visit([this](const auto& e) { perform(e); }, effect);
  if (out.step) begin(*out.step);
  const bool is_blocked = node_.phase() == RunPhase::kTraining && node_.waits_for().has_value();
  if (is_blocked && !blocked_since_) blocked_since_ = Clock::now();
  if (!is_blocked && blocked_since_) outcome_.blocked_seconds += seconds_since(*std::exchange(blocked_since_, {}));
  for (const auto& next : std::exchange(deferred_, {})) next();
}

bool Driver::send(Rank peer, Outgoing outgoing) {
  const auto connection = connections_.find(peer);
  if (connection == connections_.end()) return true;  // the next one begins with all that the peer may not know
  const auto sent = mesh_->send(peer, connection->second, std::move(outgoing));
  return sent || sent.failure().kind != FailureKind::kConflict;
}

void Driver::send(const ReplicaEffect& effect, std::span<const FrontierEntry> frontiers) {
  const ReplicaMessage& message = effect.message;
  if (!connections_.contains(effect.peer)) return;
  if (node_.is_full(effect.peer)) return node_.refused(effect.peer, message);
  const bool has_frontier = message.kind == ReplicaMessageKind::kPut || message.kind == ReplicaMessageKind::kState;
  const auto frontier = frontiers.subspan(effect.frontier, has_frontier ? run_.node.replicator.ranks : 0);
  const std::uint64_t digest = message.carries_digest ? trainer_.digest(effect.block) : 0;
  Outgoing outgoing(kReplicaType, membership(), encode(message, frontier, digest));
  // What is queued must not change while it is written.
  const auto payload = trainer_.payload(message);
  const auto copy = std::make_shared<const std::vector<std::byte>>(payload.begin(), payload.end());
  outgoing.body = *copy;
  outgoing.owner = copy;
  const std::size_t bytes = outgoing.payload_bytes();
  if (!send(effect.peer, std::move(outgoing))) return node_.refused(effect.peer, message);
  outcome_.bytes_sent[static_cast<std::size_t>(message.kind)] += bytes;
  if (message.kind == ReplicaMessageKind::kPut) propagation_.sent(effect.block, effect.peer);
}

void Driver::note(const ReplicaEffect& effect) {
  const auto time = Clock::now() - origin_;
  switch (effect.kind) {
    case ReplicaEffectKind::kReplace:
    case ReplicaEffectKind::kMergeReceived:
    case ReplicaEffectKind::kMergeWritten:
    case ReplicaEffectKind::kMergeSealed:
    case ReplicaEffectKind::kMergeOpen:
      for (Rank r = 0; r < run_.node.replicator.ranks; ++r) {
        const bool holds = plan_.blocks[effect.block].is_read_by_all || run_.record.places[effect.block].successor == r;
        if (r != self_ && holds) propagation_.published(effect.block, r, effect.message.version, time);
      }
      break;
    default:
      break;
  }
}

void Driver::perform(const ReplicaEffect& effect, const ParsedReplicaMessage* received) {
  switch (effect.kind) {
    case ReplicaEffectKind::kCompareDigest: {
      const bool is_equal = trainer_.digest(effect.block) == received->digest;
      deferred_.push_back([this, effect, is_equal] {
        act([&](AsynchronousEffects& out) {
          node_.digest_compared(effect.peer, effect.block, effect.message.version, is_equal, out);
        });
      });
      break;
    }
    case ReplicaEffectKind::kDamaged:
      fail(fmt::format("{}: block {} at rank {} has other bytes than rank {} published", kCopiesDiffer, effect.block,
                       effect.peer, self_),
           effect.peer);
      break;
    default:
      if (!trainer_.perform(effect, received != nullptr ? received->body : std::span<const std::byte>{})) {
        fail(fmt::format("block {} came with another length than it has", effect.block), kNoRank);
      } else if (changes_state(effect.kind)) {
        log(effect.block);
      }
  }
}

void Driver::log(BlockId block) {
  if (run_.watch.versions == nullptr || !node_.replicator().owns(block)) return;
  const RowRange rows = plan_.rows[block];
  const auto state = trainer_.state(block);
  run_.watch.versions->add(plan_.blocks[block].table, rows, std::as_bytes(state), state.size() / rows.size());
}

/// Of the blocks that the step reads: by what replicas say, as the bound is.
void Driver::count_lags(const BlockStep& step) {
  const Replicator& replicator = node_.replicator();
  const SweepClock need = node_.need(step);
  const auto count = [&](BlockId b) {
    const std::uint32_t lag = lag_of(need, replicator.clock(b));
    if (outcome_.lags.size() <= lag) outcome_.lags.resize(lag + std::size_t{1});
    ++outcome_.lags[lag];
  };
  if (run_.node.is_adding) {
    for (const BlockId b : step.blocks) count(b);
    return;
  }
  for (BlockId b = 0; b < plan_.blocks.size(); ++b) {
    if (plan_.blocks[b].table == node_.reads(step)) count(b);
  }
}

void Driver::begin(const BlockStep& step) {
  count_lags(step);
  trainer_.prepare(step, node_.replicator());
  step_ = step;
  lane_->push([this, step] {
    const Clock::time_point began = Clock::now();
    try {
      run_.watch.paced(step.clock, step.table, [&] { trainer_.run(step); });
      events_.push([this, took = seconds_since(began)] {
        outcome_.compute_seconds += took;
        step_done();
      });
    } catch (const std::exception& error) {
      events_.push([this, message = std::string(error.what())] { fail(message, self_); });
    }
  });
}

void Driver::step_done() {
  const BlockStep step = *std::exchange(step_, std::nullopt);
  // The last step of a sweep of this rank's work: the next one that is begun is of a later sweep.
  act([&](AsynchronousEffects& out) { node_.step_finished(out); });
  const bool is_last_side = run_.node.is_adding || step.table == Side::kUsers;
  if (is_last_side && (!step_ || step_->clock > step.clock) && outcome_.sweep_seconds.size() < step.clock) {
    outcome_.sweep_seconds.push_back(seconds_since(sweep_begin_));
    sweep_begin_ = Clock::now();
    if (run_.on_sweep) run_.on_sweep(step.clock, outcome_.sweep_seconds.back());
  }
}

/// Time has passed, or something was heard.
void Driver::watch() {
  if (run_.stop.stop_requested() && !is_stopping_) {
    is_stopping_ = true;
    outcome_.was_stopped = true;
    act([&](AsynchronousEffects& out) { node_.end_training(out); });
  }
  const Tick time = now();
  if (time - last_tick_ >= kTickEvery) {
    last_tick_ = time;
    act([&](AsynchronousEffects& out) { node_.tick(out); });
  }
  look_at_meeting();
  act([&](AsynchronousEffects& out) { node_.watch(time, out); });
  send_marker_if_due();
  if (run_.snapshots != nullptr && node_.phase() == RunPhase::kTraining && !node_.is_over()) {
    run_.snapshots->tick(time, node_.replicator(), snapshot_sender());
  }
}

void Driver::look_at_meeting() {
  if (!meeting_ || meeting_->state() == OperationState::kPending) return;
  const bool is_done = std::exchange(meeting_, nullptr)->state() == OperationState::kDone;
  act([&](AsynchronousEffects& out) {
    if (is_done) return node_.met_at_end(out);
    const auto failure = run_.communicator->failure();
    node_.meeting_failed(failure ? failure->failure : Failure{FailureKind::kLost, "a collective failed"},
                         failure ? failure->suspects : std::vector<Rank>{}, now(), out);
  });
}

/// While all are connected: a sample that one of them lacks is of no use.
void Driver::send_marker_if_due() {
  const std::size_t peers = run_.node.replicator.ranks - 1;
  if (self_ != 0 || run_.sampling.rows.empty() || is_finished_ || connections_.size() < peers) return;
  const double seconds = seconds_since(begun_);
  constexpr double kMost = 1e15;  // far below what the number holds
  const auto number = samples_.due(static_cast<std::uint64_t>(std::min(seconds / run_.sampling.every_seconds, kMost)));
  if (!number) return;
  const std::int64_t sent_us = microseconds_since_1970();
  std::vector<std::byte> payload;
  append_numbers(payload, *number);
  for (const auto& [peer, connection] : connections_) {
    // Where its queue is full the sample is left out.
    if (!send(peer, Outgoing(kMarkerType, membership(), payload))) node_.refused(peer);
  }
  take_sample(*number, seconds, sent_us);
}

void Driver::take_sample(std::uint64_t number, double seconds, std::int64_t sent_us) {
  ConsistencySample* const sample = samples_.add(number);
  if (sample == nullptr) return;
  sample->seconds = seconds;
  sample->sent_us = sent_us;
  sample->values.resize(run_.sampling.rows.size() * trainer_.row_values());
  std::span<float> rest(sample->values);
  for (const auto& [block, row] : run_.sampling.rows) {
    trainer_.copy_row(block, row, rest.first(trainer_.row_values()));
    rest = rest.subspan(trainer_.row_values());
  }
  sample->copied_us = microseconds_since_1970();
}

AsynchronousOutcome Driver::run() {
  lane_.emplace();
  begun_ = Clock::now();
  mesh_ = run_.make_mesh(mesh_events());
  node_.judge().reached_at(run_.reached_at.empty() ? mesh_->address() : run_.reached_at);
  sweep_begin_ = Clock::now();
  act([&](AsynchronousEffects& out) { node_.membership(run_.record, out); });
  for (BlockId b = 0; b < plan_.blocks.size(); ++b) log(b);
  while (!node_.is_over()) {
    if (const auto event = events_.pop(std::chrono::milliseconds(20))) (*event)();
    watch();
  }
  lane_.reset();  // a step that is under way ends first
  mesh_.reset();
  outcome_.propagation = propagation_.durations();
  outcome_.samples = samples_.take();
  outcome_.sweeps = std::numeric_limits<SweepClock>::max();
  for (BlockId b = 0; b < plan_.blocks.size(); ++b) {
    if (plan_.blocks[b].is_read_by_all) outcome_.sweeps = std::min(outcome_.sweeps, node_.replicator().clock(b));
  }
  return std::move(outcome_);
}

}  // namespace

AsynchronousOutcome drive_asynchronous(AsynchronousTrainer& trainer, const BlockPlan& plan,
                                       const AsynchronousRun& run) {
  return Driver(trainer, plan, run).run();
}

}  // namespace concerto
