// The loop around an asynchronous node.
#include "runtime/asynchronous_driver.hpp"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <limits>
#include <map>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/little_endian.hpp"
#include "concerto/node/link_watch.hpp"
#include "concerto/train/salvage.hpp"

#include "runtime/asynchronous_messages.hpp"
#include "runtime/asynchronous_meter.hpp"
#include "runtime/block_snapshots.hpp"
#include "runtime/work_queue.hpp"

namespace concerto {
namespace {

using Clock = std::chrono::steady_clock;

constexpr auto kTickEvery = std::chrono::milliseconds(100);
constexpr std::uint64_t kTicksASignOfLife = 10;

bool has_frontier(const ReplicaMessage& message) {
  return message.kind == ReplicaMessageKind::kPut || message.kind == ReplicaMessageKind::kState;
}

bool makes_version(ReplicaEffectKind kind) {
  using Kind = ReplicaEffectKind;
  return kind == Kind::kTookOver || kind == Kind::kReplace || kind == Kind::kMergeReceived ||
         kind == Kind::kMergeWritten || kind == Kind::kMergeSealed || kind == Kind::kMergeOpen;
}

class Driver {
 public:
  Driver(AsynchronousTrainer& trainer, const BlockPlan& plan, const AsynchronousRun& run)
      : trainer_(trainer),
        plan_(plan),
        run_(run),
        self_(run.node.replicator.self),
        members_(*run.members),
        node_(run.node, plan.blocks),
        links_(self_, run.first_message_within, run.link_silence) {}

  AsynchronousOutcome run();

 private:
  [[nodiscard]] Tick now() const { return std::chrono::duration_cast<Tick>(awake_); }
  [[nodiscard]] std::uint32_t membership() const { return static_cast<std::uint32_t>(outcome_.record.epoch); }
  /// Gives the node an event and performs what comes of it. `received`: the message that the event is.
  void act(const std::function<void(AsynchronousEffects&)>& event, const ParsedReplicaMessage* received = nullptr);
  void perform(const ReplicaEffect& effect, const ParsedReplicaMessage* received);
  /// The block's state, which this rank has made.
  void log(BlockId block);
  void fail(const std::string& message, Rank blamed) { node_.judge().failed(message, blamed); }

  [[nodiscard]] MeshEvents mesh_events();
  void receive(Rank peer, ConnectionNumber connection, const Message& message);
  /// False: it makes no sense.
  [[nodiscard]] bool take(Rank peer, const Message& message);
  [[nodiscard]] bool take_of_replicator(Rank peer, const Message& message);
  void send(const ReplicaEffect& effect, std::span<const FrontierEntry> frontiers);
  /// False: the queue is full, and on_room follows.
  [[nodiscard]] bool send(Rank peer, Outgoing outgoing);
  /// Where the queue is full it is lost.
  void send(Rank peer, std::uint16_t type, std::vector<std::byte> payload) {
    if (!send(peer, Outgoing(type, membership(), std::move(payload)))) node_.refused(peer);
  }
  void send_sign_of_life(Rank peer) { send(peer, mesh_type::kSignOfLife, outcome_.recovered.encode()); }
  [[nodiscard]] BlockSnapshots::Send snapshot_sender() {
    return [this](Rank peer, std::vector<std::byte> message) { send(peer, mesh_type::kSnapshot, std::move(message)); };
  }

  void on_lane(std::function<void()> work);
  void begin(const BlockStep& step);
  void step_done(Side table);
  void sweep_done(SweepClock sweep);
  void recover(const BlockStep& step);

  /// False: training is over.
  [[nodiscard]] bool follow_members();
  void answer_members();
  void watch();
  void tick();
  void send_marker_if_due();
  /// That every block is in.
  [[nodiscard]] SweepClock complete_sweeps() const;
  void finish();

  AsynchronousTrainer& trainer_;
  const BlockPlan& plan_;
  const AsynchronousRun& run_;
  Rank self_;
  RunMembers& members_;
  WorkQueue events_;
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
  std::vector<std::function<void()>> deferred_;
  std::unique_ptr<Mesh> mesh_;
  std::optional<ComputeLane> lane_;
};

// ---- messages ----

MeshEvents Driver::mesh_events() {
  MeshEvents events;
  events.on_connected = [this](Rank peer, Incarnation incarnation, ConnectionNumber connection) {
    events_.push([this, peer, incarnation, connection] {
      connections_[peer] = connection;
      lives_[peer] = incarnation;
      if (run_.epochs != nullptr && run_.node.replicator.founders.at(peer) != incarnation) {
        send(peer, mesh_type::kEpochs, run_.epochs->encode(kMaxPayload / 4));
      }
      act([&](AsynchronousEffects& out) { node_.connected(peer, incarnation, out); });
      send_sign_of_life(peer);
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
      const bool was_member = outcome_.record.members[peer] == lives_[peer];
      connections_.erase(known);
      node_.disconnected(peer);
      // Once all have settled, whoever learns of it first closes its connections.
      if (was_member && node_.phase() < RunPhase::kSettling) members_.lost_touch(peer);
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
  if (take(peer, message)) return links_.heard(peer, now());
  mesh_->reject(peer, connection, fmt::format("a message of type {:#x} that makes no sense", message.type));
}

bool Driver::take(Rank peer, const Message& message) {
  // Samples and snapshots are of blocks with their owners; while these change, none are taken.
  const bool is_timely = message.epoch == membership() && node_.is_in_place();
  switch (message.type) {
    case mesh_type::kReplica:
      return take_of_replicator(peer, message);
    case mesh_type::kRun: {
      const auto parsed = parse_run_message(message.payload);
      if (parsed) act([&](AsynchronousEffects& out) { node_.received(peer, *parsed, out); });
      return parsed.has_value();
    }
    case mesh_type::kMarker:
      return !is_timely || (message.payload.size() == sizeof(std::uint64_t) && peer == node_.coordinator() &&
                            meter_.sample_at_marker(LittleEndianReader(message.payload).number<std::uint64_t>()));
    case mesh_type::kSnapshot:
      return run_.snapshots != nullptr &&
             (!is_timely || run_.snapshots->receive(peer, message.payload, node_.replicator(), snapshot_sender()));
    case mesh_type::kEpochs:
      return run_.epochs != nullptr && run_.epochs->merge(message.payload);
    case mesh_type::kSignOfLife:
      return outcome_.recovered.merge(message.payload);
    default:
      return false;
  }
}

bool Driver::take_of_replicator(Rank peer, const Message& message) {
  auto parsed = parse_replica_message(message.payload);
  if (!parsed) return false;
  const Rank ranks = run_.node.replicator.ranks;
  if (has_frontier(parsed->message) && parsed->frontier.size() < ranks) parsed->frontier.resize(ranks);
  meter_.received(peer, parsed->message);
  bool is_sound = true;
  act([&](AsynchronousEffects& out) { is_sound = node_.received(peer, parsed->message, parsed->frontier, out); },
      &*parsed);
  return is_sound;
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
  auto frontier = frontiers.subspan(effect.frontier, has_frontier(message) ? run_.node.replicator.ranks : 0);
  // Most ranks that there is room for never come.
  while (!frontier.empty() && frontier.back() == FrontierEntry{}) frontier = frontier.first(frontier.size() - 1);
  const std::uint64_t digest = message.carries_digest ? trainer_.digest(effect.block) : 0;
  Outgoing outgoing(mesh_type::kReplica, membership(), encode(message, frontier, digest));
  // What is queued must not change while it is written.
  const auto payload = trainer_.payload(message);
  const auto copy = std::make_shared<const std::vector<std::byte>>(payload.begin(), payload.end());
  outgoing.body = *copy;
  outgoing.owner = copy;
  const std::size_t bytes = outgoing.payload_bytes();
  if (!send(effect.peer, std::move(outgoing))) return node_.refused(effect.peer, message);
  meter_.sent(effect.peer, message, bytes);
}

// ---- effects ----

void Driver::act(const std::function<void(AsynchronousEffects&)>& event, const ParsedReplicaMessage* received) {
  AsynchronousEffects out;
  event(out);
  for (const ReplicaEffect& effect : out.replica.list) {
    if (effect.kind == ReplicaEffectKind::kSend) {
      send(effect, out.replica.frontiers);
    } else {
      perform(effect, received);
    }
  }
  for (const auto& [peer, message] : out.sends) send(peer, mesh_type::kRun, encode_run_message(message));
  for (const Effect& effect : out.run) {
    if (const auto* failure = std::get_if<FailRun>(&effect)) outcome_.failure = *failure;
  }
  if (out.step) begin(*out.step);
  meter_.set_blocked(node_.phase() == RunPhase::kTraining && node_.waits_for().has_value());
  for (const auto& next : std::exchange(deferred_, {})) next();
}

void Driver::perform(const ReplicaEffect& effect, const ParsedReplicaMessage* received) {
  switch (effect.kind) {
    case ReplicaEffectKind::kCompareDigest: {
      const bool is_equal = trainer_.digest(effect.block) == received->digest;
      deferred_.emplace_back([this, effect, is_equal] {
        act([&](AsynchronousEffects& out) {
          node_.digest_compared(effect.peer, effect.block, effect.message.version, is_equal, out);
        });
      });
      break;
    }
    case ReplicaEffectKind::kLostDeltas:
      if (run_.on_loss && std::exchange(told_lost_deltas_, membership()) != membership()) {
        run_.on_loss(fmt::format("the last changes of rank {} to some items are lost with the ranks that had them",
                                 effect.peer));
      }
      break;
    case ReplicaEffectKind::kDamaged:
      fail(fmt::format("{}: block {} at rank {} has other bytes than rank {} published", kCopiesDiffer, effect.block,
                       effect.peer, self_),
           effect.peer);
      break;
    default:
      if (!trainer_.perform(effect, received != nullptr ? received->body : std::span<const std::byte>{})) {
        fail(fmt::format("block {} came with another length than it has", effect.block), kNoRank);
      } else if (makes_version(effect.kind)) {
        meter_.published(effect.block, effect.message.version);
        log(effect.block);
      }
  }
}

void Driver::log(BlockId block) {
  if (run_.watch.versions == nullptr) return;
  const RowRange rows = plan_.rows[block];
  const auto state = trainer_.state(block);
  run_.watch.versions->add(plan_.blocks[block].table, rows, std::as_bytes(state), state.size() / rows.size());
}

// ---- steps ----

void Driver::on_lane(std::function<void()> work) {
  lane_->push([this, work = std::move(work)] {
    try {
      work();
    } catch (const std::exception& error) {
      events_.push([this, message = std::string(error.what())] { fail(message, self_); });
    }
  });
}

void Driver::begin(const BlockStep& step) {
  trainer_.prepare(step, node_.replicator());
  if (step.is_recovery) return on_lane([this, step] { recover(step); });
  meter_.step_begins(node_, step);
  const bool resumes = node_.is_in_place() && std::exchange(told_resumed_, membership()) != membership();
  on_lane([this, step, resumes, record = membership(), sweep = node_.sweep()] {
    const Clock::time_point began = Clock::now();
    trainer_.load(step);
    if (resumes) events_.push([this, record] { members_.resumed(record); });
    run_.watch.paced(sweep, step.table, [&] { trainer_.run(step); });
    events_.push([this, table = step.table, took = std::chrono::duration<double>(Clock::now() - began)] {
      outcome_.compute_seconds += took.count();
      step_done(table);
    });
  });
}

void Driver::step_done(Side table) {
  const SweepClock sweep = node_.sweep();
  act([&](AsynchronousEffects& out) { node_.step_finished(out); });
  // The last step of a sweep of this rank's work: the next one that is begun is of a later sweep.
  const bool is_last_side = run_.node.is_adding || table == Side::kUsers;
  if (is_last_side && (!node_.is_working() || node_.sweep() > sweep)) sweep_done(sweep);
}

void Driver::sweep_done(SweepClock sweep) {
  if (sweep <= swept_) return;
  swept_ = sweep;
  const double began = std::exchange(swept_at_, meter_.seconds());
  if (run_.on_sweep) run_.on_sweep(sweep, swept_at_ - began);
}

/// On the lane.
void Driver::recover(const BlockStep& step) {
  const auto snapshot = run_.last_snapshot ? run_.last_snapshot() : std::nullopt;
  events_.push([this, table = step.table, made = trainer_.recover(step, snapshot ? &*snapshot : nullptr)] {
    const std::size_t recomputed = made.clocks.size() - made.restored;
    outcome_.recovered.add(self_, run_.node.replicator.incarnation, {made.restored, recomputed});
    for (const auto& [peer, connection] : connections_) send_sign_of_life(peer);
    if (run_.on_loss) {
      run_.on_loss(
          fmt::format("no copy is left of {} of the blocks of {}: {} restored from the last snapshot, {} recomputed",
                      made.clocks.size(), table == Side::kUsers ? "users" : "items", made.restored, recomputed));
    }
    act([&](AsynchronousEffects& out) { node_.recovery_finished(made.clocks, out); });
  });
}

// ---- members and time ----

bool Driver::follow_members() {
  // Before every event: a rank that wakes has lost its lease before anybody has told it so.
  if (members_.is_paused() != is_paused_) {
    is_paused_ = !is_paused_;
    act([&](AsynchronousEffects& out) { node_.pause(is_paused_, out); });
  }
  if (!has_news_.exchange(false)) return true;
  const Membership* const record = members_.follow();
  if (record == nullptr) return false;
  if (std::exchange(told_record_, record->epoch) == record->epoch) return true;
  outcome_.record = *record;
  std::vector<RankLife> lives;
  for (Rank r = 0; r < record->members.size(); ++r) {
    if (r != self_ && record->has(r)) lives.push_back({r, record->members[r]});
  }
  peers_ = lives.size();
  mesh_->set_peers(lives);
  links_.members(record->members, now());
  meter_.members_changed();
  owns_users_ = false;
  for (BlockId b = 0; b < plan_.blocks.size(); ++b) {
    if (record->places[b].owner != self_) continue;
    owns_users_ |= plan_.blocks[b].table == Side::kUsers;
    if (record->places[b].term == 1 && !node_.replicator().is_member()) log(b);
  }
  act([&](AsynchronousEffects& out) { node_.membership(*record, out); });
  return true;
}

void Driver::answer_members() {
  if (told_departure_ != membership() && node_.may_leave()) {
    told_departure_ = membership();
    members_.depart();
  }
  const bool has_nothing_to_do = node_.is_in_place() && !node_.is_working() && !node_.waits_for() && !is_paused_;
  if (has_nothing_to_do && std::exchange(told_resumed_, membership()) != membership()) members_.resumed(membership());
  if (node_.phase() == RunPhase::kFinished && node_.is_coordinator()) {
    members_.conclude();
    has_news_ = true;
    events_.push([] {});
  }
}

/// Time has passed, or something was heard.
void Driver::watch() {
  if (run_.stop.stop_requested() && !std::exchange(is_stopping_, true)) {
    act([&](AsynchronousEffects& out) { node_.end_training(out); });
  }
  const Clock::time_point before = std::exchange(watched_, Clock::now());
  // For longer than a second it was this rank that stood still.
  if (!is_paused_) awake_ += std::min<Clock::duration>(watched_ - before, std::chrono::seconds(1));
  if (watched_ - ticked_ >= kTickEvery) tick();
  act([&](AsynchronousEffects& out) { node_.watch(now(), out); });
  if (node_.is_over()) return;
  send_marker_if_due();
  if (run_.snapshots != nullptr && node_.phase() == RunPhase::kTraining && node_.is_in_place() && !is_paused_) {
    run_.snapshots->tick(now(), node_.replicator(), snapshot_sender());
  }
  answer_members();
}

void Driver::tick() {
  ticked_ = watched_;
  act([&](AsynchronousEffects& out) { node_.tick(out); });
  members_.report(node_.heartbeat(), node_.place());
  if (!owns_users_) sweep_done(complete_sweeps());  // it may be the one that shows progress
  if (++ticks_ % kTicksASignOfLife != 0) return;
  for (const auto& [peer, connection] : connections_) send_sign_of_life(peer);
  if (const auto dead = links_.dead_link(now())) {
    members_.miss_link({dead->peer, outcome_.record.members[dead->peer]}, dead->silent_for);
  } else {
    members_.miss_link({}, {});
  }
}

/// While all are connected: a sample that one of them lacks is of no use.
void Driver::send_marker_if_due() {
  if (!node_.is_coordinator() || !node_.is_in_place() || connections_.size() < peers_) return;
  const auto number = meter_.sample_if_due();
  if (!number) return;
  std::vector<std::byte> payload;
  append_numbers(payload, *number);
  for (const auto& [peer, connection] : connections_) send(peer, mesh_type::kMarker, payload);
}

SweepClock Driver::complete_sweeps() const {
  SweepClock sweeps = std::numeric_limits<SweepClock>::max();
  for (BlockId b = 0; b < plan_.blocks.size(); ++b) {
    if (plan_.blocks[b].is_read_by_all) sweeps = std::min(sweeps, node_.replicator().clock(b));
  }
  return sweeps;
}

void Driver::finish() {
  meter_.finish();
  outcome_.was_stopped = node_.was_stopped();
  outcome_.sweeps = complete_sweeps();
  const Replicator& replicator = node_.replicator();
  outcome_.holds_all = !outcome_.record.places.empty();
  for (BlockId b = 0; b < outcome_.record.places.size(); ++b) {
    if (plan_.blocks[b].is_read_by_all && !replicator.holds(b)) outcome_.holds_all = false;
    const BlockPlace& place = outcome_.record.places[b];
    const bool is_backup = place.is_backup(self_) && replicator.version(b) > Version{place.term, 0};
    if (plan_.blocks[b].is_read_by_all || replicator.owns(b) || is_backup) outcome_.current.push_back(b);
  }
}

AsynchronousOutcome Driver::run() {
  const auto listening = members_.on_change([this] {
    has_news_ = true;
    events_.push([] {});
  });
  lane_.emplace();
  mesh_ = run_.make_mesh(mesh_events());
  node_.judge().reached_at(run_.reached_at.empty() ? mesh_->address() : run_.reached_at);
  swept_at_ = meter_.seconds();
  for (std::optional<std::function<void()>> event; follow_members();
       event = events_.pop(std::chrono::milliseconds(20))) {
    if (event) (*event)();
    watch();
    if (node_.is_over()) break;
  }
  // The others learn why before they see connections end.
  if (outcome_.failure) members_.give_up(*outcome_.failure);
  members_.miss_link({}, {});
  finish();
  lane_.reset();  // a step that is under way ends first
  members_.report(Heartbeat{run_.node.replicator.incarnation, node_.sweep(), 0, node_.heartbeat().progress, false}, "");
  mesh_->set_peers({});  // nothing that is queued matters any more
  mesh_.reset();
  return std::move(outcome_);
}

}  // namespace

AsynchronousOutcome drive_asynchronous(AsynchronousTrainer& trainer, const BlockPlan& plan,
                                       const AsynchronousRun& run) {
  return Driver(trainer, plan, run).run();
}

}  // namespace concerto
