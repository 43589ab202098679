// Connects each worker's nodes with its `Member` as RankedTraining, AsynchronousLoop and the collective driver do, and
// simulates the mesh and the communicator. GroupDrivers provides the store and the heartbeats.
#include "sim/membership/whole_run.hpp"

#include <algorithm>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <utility>
#include <variant>
#include <vector>

#include <fmt/format.h>

#include "cluster/async/protocol/asynchronous.hpp"
#include "cluster/sync/node.hpp"
#include "sim/membership/group_drivers.hpp"
#include "sim/membership/whole_run_plot.hpp"

namespace concerto::sim {
namespace {

class WholeRun final : public GroupDrivers {
 public:
  WholeRun(WholeRunPlot script, Random random, bool trace)
      : GroupDrivers(script.group, random, trace), script_(std::move(script)), workers_(plot_.ranks) {}
  std::optional<std::string> run();

 private:
  using NodeEvent = std::function<void(AsynchronousNode&, AsynchronousEffects&)>;
  enum class Activity : std::uint8_t {
    kTraining,        ///< It runs the asynchronous node.
    kCollaborating,   ///< It runs a stage that consists of collectives.
    kAwaitingRoster,  ///< It has proposed the next stage.
    kHalted,          ///< It has failed and waits for its member's verdict, or it is gone.
  };
  struct Worker {
    RunStage stage = RunStage::kStarting;
    std::uint32_t roster = 1;  ///< The epoch of the roster that began `stage`.
    Activity activity = Activity::kCollaborating;
    std::unique_ptr<AsynchronousNode> training;
    std::unique_ptr<Node> ending;
    bool is_paused = false;
    bool is_asked_to_stop = false;
    bool is_stopping = false;
    std::set<Rank> connected;
    Action after_collective;  ///< Set while it waits in a collective.
    Rank cut_off_by = kNoRank;
  };
  /// One direction of a connection of the mesh.
  struct Direction {
    std::uint32_t queued = 0;
    bool is_room_wanted = false;
    Tick last{0};
    std::uint64_t connection = 0;
  };

  Tick draw(int least, int most) { return Tick{least + static_cast<int>(random_.below(most - least + 1))}; }
  void later(Tick delay, Action action) { after(delay, nullptr, std::move(action)); }
  void tell_member(Rank r, std::function<void(Member&)> event) {
    after({}, &processes_[r], [this, r, event = std::move(event)] { event(processes_[r].member); });
  }
  [[nodiscard]] bool is_at(Rank r, Activity activity) const { return workers_[r].activity == activity; }

  void follow_work(GroupProcess& process) override;
  void follow_decision(GroupProcess& process) override;
  void enter_stage(Rank r, const Roster& roster);
  void advance(Rank r);
  void give_up(Rank r, const FailRun& why);
  void close_connections(Rank r);

  void schedule_script(RunStage stage);
  void begin_mishap();
  void silence_store(RankMask ranks, Tick length) {
    plot_.incidents.push_back({Kind::kStoreAway, now_, length, ranks});
  }
  void restart_store();

  void begin_training(Rank r);
  void turn(Rank r, const NodeEvent& event);
  void act(Rank r, const NodeEvent& event);
  void connect(Rank lower, Rank higher);
  void disconnect(Rank a, Rank b);
  bool send(Rank from, Rank to, NodeEvent deliver);
  void send(Rank from, const ReplicaEffect& effect, const ReplicaEffects& all);

  void begin_ending(Rank r);
  void perform(Rank r, const Effect& effect);
  void resume(Rank r, const std::function<void(Node&)>& event);
  void join_collective(Rank r, bool ends_stage, Action done);
  void abort_collectives(Rank from, int most_delay);
  void fail_collective(Rank r);

  WholeRunPlot script_;
  std::vector<Worker> workers_;
  std::map<std::pair<Rank, Rank>, Direction> directions_;
  bool has_final_meeting_begun_ = false;
  WholeRunTimes happened_;
  std::vector<WorkerExit> exits_;
};

// ---- stages ----

void WholeRun::follow_work(GroupProcess& process) {
  const Rank r = process.life.rank;
  const Worker& worker = workers_[r];
  if (worker.is_asked_to_stop) process.member.hurry();
  turn(r, [](AsynchronousNode& node, AsynchronousEffects& out) { node.tick(out); });
  Heartbeat heartbeat;
  std::string place;
  if (is_at(r, Activity::kTraining)) {
    heartbeat = {1, worker.training->sweep(), 0, 0, worker.training->is_working()};
    place = worker.training->place();
  } else if (is_at(r, Activity::kCollaborating) && worker.stage == RunStage::kConcluding) {
    heartbeat = worker.ending->heartbeat();
    place = "in " + worker.ending->place();
  }
  // The progress counter moves only while the worker computes.
  heartbeat.progress = heartbeat.owes ? now_.count() : process.member.beat().node.progress;
  process.member.report(heartbeat, std::move(place));
}

void WholeRun::follow_decision(GroupProcess& process) {
  const Rank r = process.life.rank;
  const Member& member = process.member;
  if (member.is_over()) {
    exits_.push_back({r, now_, member.end()});
    close_connections(r);
  } else if (member.roster().stage != workers_[r].stage &&
             (is_at(r, Activity::kTraining) || is_at(r, Activity::kAwaitingRoster))) {
    enter_stage(r, member.roster());
  }
}

void WholeRun::enter_stage(Rank r, const Roster& roster) {
  Worker& worker = workers_[r];
  worker.stage = roster.stage;
  worker.roster = roster.epoch;
  worker.activity = roster.stage == RunStage::kTraining ? Activity::kTraining : Activity::kCollaborating;
  if (std::ranges::count(workers_, roster.stage, &Worker::stage) == plot_.ranks) schedule_script(roster.stage);
  if (roster.stage == RunStage::kTraining) {
    begin_training(r);
  } else if (roster.stage == RunStage::kConcluding) {
    begin_ending(r);
  } else {
    join_collective(r, true, [this, r] { advance(r); });
  }
}

void WholeRun::advance(Rank r) {
  Worker& worker = workers_[r];
  worker.activity = Activity::kAwaitingRoster;
  const auto next = static_cast<RunStage>(static_cast<int>(worker.stage) + 1);
  tell_member(r, [from = worker.roster, next](Member& member) { member.advance(from, next, {}); });
}

/// The worker keeps its connections until its member has ended, so that the others learn the reason first.
void WholeRun::give_up(Rank r, const FailRun& why) {
  workers_[r].activity = Activity::kHalted;
  tell_member(r, [why](Member& member) { member.give_up(why); });
}

void WholeRun::close_connections(Rank r) {
  workers_[r].activity = Activity::kHalted;
  for (Rank peer = 0; peer < plot_.ranks; ++peer) disconnect(r, peer);
  abort_collectives(r, 200);
}

// ---- mishaps ----

/// Schedules the events that are timed from the moment when the last worker enters `stage`.
void WholeRun::schedule_script(RunStage stage) {
  if (script_.mishap != Mishap::kNone && stage == script_.mishap_stage) {
    later(script_.mishap_after, [this] { begin_mishap(); });
  }
  if (stage != RunStage::kTraining) return;
  for (Rank r = 0; r < plot_.ranks; ++r) {
    for (Rank higher = r + 1; higher < plot_.ranks; ++higher) {
      later(draw(51, random_.below(3) == 0 ? 4'000 : 300), [this, r, higher] { connect(r, higher); });
    }
    if (!script_.stop_after || (script_.stopped & mask_of(r)) == 0) continue;
    later(*script_.stop_after + draw(0, 20), [this, r] {
      workers_[r].is_asked_to_stop = true;
      happened_.stop = happened_.stop.value_or(now_);
    });
  }
}

void WholeRun::begin_mishap() {
  // Once a worker has begun the final meeting, a mishap may come too late to affect some workers, or all.
  if (has_final_meeting_begun_) return;
  const Rank victim = script_.victim;
  happened_.mishap = now_;
  note(victim, plot_.name);
  switch (script_.mishap) {
    case Mishap::kKilled:
      end(processes_[victim]);
      close_connections(victim);
      break;
    case Mishap::kStoreFallsSilent:
      silence_store(kEveryRank, kGroupHorizon);
      [[fallthrough]];
    case Mishap::kFrozen:
      processes_[victim].is_gone = true;
      workers_[victim].activity = Activity::kHalted;
      break;
    case Mishap::kStepFails:
      if (is_at(victim, Activity::kTraining)) {
        turn(victim, [=](AsynchronousNode& node, AsynchronousEffects&) {
          node.judge().decide({{FailureKind::kAborted, "it diverged"}, victim});
        });
      } else {
        give_up(victim, {{FailureKind::kAborted, "it diverged"}, victim});
      }
      break;
    case Mishap::kStoreLost:
      silence_store(kEveryRank, kGroupHorizon);
      // A worker finds out with its next call, at the latest when it renews its lease.
      for (GroupProcess& each : processes_) after(up_to(1'000), &each, [&each] { each.member.store_lost("refused"); });
      break;
    case Mishap::kStoreRestarts:
      restart_store();
      break;
    case Mishap::kLeaseEnds:
      end_lease(victim);
      // If all heartbeats travel over channels, the victim may also stay without a lease for long.
      if (plot_.with_channels == kEveryRank) silence_store(mask_of(victim), draw(0, 11'000));
      break;
    case Mishap::kCut:
      if (!workers_[victim].connected.contains(script_.other)) break;
      disconnect(victim, script_.other);
      later(draw(50, 900),
            [this, victim] { connect(std::min(victim, script_.other), std::max(victim, script_.other)); });
      break;
    default:
      break;
  }
}

void WholeRun::restart_store() {
  const Tick length = draw(500, 11'000);
  // A worker that had to pause counts the silence of the others from its own return, so they may be later still.
  const Tick lag = length > times_.pause_after ? draw(1'500, 3'000) : draw(0, 1'500);
  for (Rank r = 0; r < plot_.ranks; ++r) silence_store(mask_of(r), random_.below(2) == 0 ? length : length + lag);
}

// ---- training by messages ----

void WholeRun::begin_training(Rank r) {
  AsynchronousOptions options = script_.node;
  options.replicator.self = r;
  workers_[r].training = std::make_unique<AsynchronousNode>(std::move(options), script_.blocks, now_);
  workers_[r].training->judge().reached_at(kWorkerAddress);
  turn(r, [this](AsynchronousNode& node, AsynchronousEffects& out) { node.membership(script_.record, out); });
}

/// Runs one iteration of AsynchronousLoop, with `event` as its event.
void WholeRun::turn(Rank r, const NodeEvent& event) {
  Worker& worker = workers_[r];
  if (!is_at(r, Activity::kTraining)) return;
  const bool is_paused = now_ >= processes_[r].member.works_until();
  if (std::exchange(worker.is_paused, is_paused) != is_paused) {
    act(r, [=](AsynchronousNode& node, AsynchronousEffects& out) { node.pause(is_paused, out); });
  }
  act(r, event);
  if (worker.is_asked_to_stop && !std::exchange(worker.is_stopping, true)) act(r, &AsynchronousNode::end_training);
  act(r, [this](AsynchronousNode& node, AsynchronousEffects& out) { node.watch(now_, out); });
  const AsynchronousNode& node = *worker.training;
  if (node.is_over() || node.phase() != RunPhase::kFinished || !node.is_coordinator()) return;
  const auto has_drained = [](const Worker& w) { return w.training && w.training->phase() >= RunPhase::kSettling; };
  if (std::ranges::all_of(workers_, has_drained)) history_.complete_stage();
  advance(r);
}

/// Gives the asynchronous node one event and performs the effects.
void WholeRun::act(Rank r, const NodeEvent& event) {
  Worker& worker = workers_[r];
  AsynchronousEffects effects;
  event(*worker.training, effects);
  for (const ReplicaEffect& effect : effects.replica.list) {
    if (effect.kind == ReplicaEffectKind::kSend) send(r, effect, effects.replica);
    if (effect.kind != ReplicaEffectKind::kCompareDigest) continue;
    later({}, [this, r, effect] {
      turn(r, [&](AsynchronousNode& node, AsynchronousEffects& out) {
        node.digest_compared(effect.peer, effect.block, effect.message.version, true, out);
      });
    });
  }
  for (const auto& sent : effects.sends) {
    const auto deliver = [r, sent](AsynchronousNode& node, AsynchronousEffects& out) {
      node.received(r, sent.message, out);
    };
    if (worker.connected.contains(sent.peer) && !send(r, sent.peer, deliver)) worker.training->refused(sent.peer);
  }
  if (effects.step) {
    if (trace_) note(r, worker.training->describe());
    const Tick takes = script_.step / 2 + draw(0, static_cast<int>(script_.step.count()));
    later(takes, [this, r] { turn(r, &AsynchronousNode::step_finished); });
  }
  if (effects.failure) give_up(r, *effects.failure);
}

void WholeRun::connect(Rank lower, Rank higher) {
  const bool is_barred =
      script_.mishap == Mishap::kUnreached && std::minmax(script_.victim, script_.other) == std::minmax(lower, higher);
  const bool is_killed = script_.mishap == Mishap::kKilled && happened_.mishap && lower == script_.victim;
  if (is_barred || is_killed) {
    // An attempt may be refused at once or run into a timeout.
    later(draw(0, 3'000), [this, lower, higher] {
      turn(higher, [=](AsynchronousNode& node, AsynchronousEffects&) {
        node.judge().not_reached(lower, kWorkerAddress, fmt::format("{}: no answer", kWorkerAddress));
      });
      connect(lower, higher);
    });
    return;
  }
  if (!is_at(lower, Activity::kTraining) || !is_at(higher, Activity::kTraining)) return;
  for (const auto& [mine, peer] : {std::pair(lower, higher), std::pair(higher, lower)}) {
    Direction& direction = directions_[{mine, peer}];
    direction = {0, false, now_, direction.connection + 1};
    workers_[mine].connected.insert(peer);
    turn(mine, [peer = peer](AsynchronousNode& node, AsynchronousEffects& out) { node.connected(peer, 1, out); });
  }
}

void WholeRun::disconnect(Rank a, Rank b) {
  for (const auto& [mine, peer] : {std::pair(a, b), std::pair(b, a)}) {
    Worker& worker = workers_[mine];
    if (worker.connected.erase(peer) == 0) continue;
    ++directions_[{mine, peer}].connection;
    if (!is_at(mine, Activity::kTraining)) continue;
    worker.training->disconnected(peer);
    if (worker.training->phase() >= RunPhase::kSettling) continue;
    tell_member(mine, [peer = peer](Member& member) { member.monitor().lost_touch(peer); });
  }
}

/// Queues a message. Returns false if the queue is full.
bool WholeRun::send(Rank from, Rank to, NodeEvent deliver) {
  Direction& direction = directions_[{from, to}];
  if (direction.queued >= script_.queue_length) {
    direction.is_room_wanted = true;
    return false;
  }
  ++direction.queued;
  direction.last = std::max(direction.last, now_ + draw(1, 20));
  later(direction.last - now_,
        [this, from, to, &direction, number = direction.connection, deliver = std::move(deliver)] {
          if (direction.connection != number) return;
          --direction.queued;
          if (direction.is_room_wanted && direction.queued <= script_.queue_length / 2) {
            direction.is_room_wanted = false;
            turn(from, [=](AsynchronousNode& node, AsynchronousEffects& out) { node.room(to, out); });
          }
          turn(to, deliver);
        });
  return true;
}

void WholeRun::send(Rank from, const ReplicaEffect& effect, const ReplicaEffects& all) {
  AsynchronousNode& sender = *workers_[from].training;
  const ReplicaMessage& message = effect.message;
  if (!workers_[from].connected.contains(effect.peer)) return;
  if (sender.is_full(effect.peer)) {
    sender.refused(effect.peer, message);
    return;
  }
  std::vector<FrontierEntry> frontier;
  if (message.kind == ReplicaMessageKind::kPut) {
    frontier.assign(all.frontiers.begin() + effect.frontier, all.frontiers.begin() + effect.frontier + plot_.ranks);
    // The driver attaches the bytes that the block has now.
    history_.require(message.version == sender.replicator().version(effect.block), "a block is sent as an old version");
  }
  const auto deliver = [this, from, message, frontier](AsynchronousNode& node, AsynchronousEffects& out) {
    history_.require(node.received(from, message, frontier, out), "a message makes no sense");
  };
  if (!send(from, effect.peer, deliver)) sender.refused(effect.peer, message);
}

// ---- the result, by collectives ----

void WholeRun::begin_ending(Rank r) {
  for (Rank peer = 0; peer < plot_.ranks; ++peer) disconnect(r, peer);
  NodeOptions options;
  options.rank = r;
  options.ranks = plot_.ranks;
  workers_[r].ending = std::make_unique<Node>(options, 1);
  resume(r, [&](Node& node) { node.start_at_end(std::max(workers_[r].training->sweep(), 1U)); });
}

/// Gives the synchronous node one event and performs the effects.
void WholeRun::resume(Rank r, const std::function<void(Node&)>& event) {
  if (!is_at(r, Activity::kCollaborating)) return;
  event(*workers_[r].ending);
  for (const Effect& effect : workers_[r].ending->take_effects()) perform(r, effect);
}

void WholeRun::perform(Rank r, const Effect& effect) {
  const auto then = [this, r](const std::function<void(Node&)>& event) {
    return [this, r, event] { resume(r, event); };
  };
  const auto compute = [&](const std::function<void(Node&)>& event) {
    later(script_.is_slow_end && r == script_.other ? draw(6'000, 9'000) : draw(1, 60), then(event));
  };
  if (std::holds_alternative<MeasureEpoch>(effect)) {
    compute(&Node::epoch_measured);
  } else if (std::holds_alternative<DecideEpoch>(effect)) {
    compute([](Node& node) { node.epoch_decided(true); });
  } else if (std::holds_alternative<PrepareResult>(effect)) {
    compute(&Node::result_prepared);
  } else if (std::holds_alternative<MeasureResult>(effect)) {
    compute(&Node::result_measured);
  } else if (std::holds_alternative<TakeResult>(effect)) {
    compute(&Node::result_taken);
  } else if (std::holds_alternative<ExchangeSums>(effect)) {
    join_collective(r, false, then(&Node::sums_exchanged));
  } else if (std::holds_alternative<ExchangeResult>(effect)) {
    join_collective(r, false, then(&Node::result_exchanged));
  } else if (std::holds_alternative<MeetAtEnd>(effect)) {
    has_final_meeting_begun_ = true;
    join_collective(r, true, then(&Node::met_at_end));
  } else if (std::holds_alternative<FinishRun>(effect)) {
    advance(r);
  } else {
    history_.require(false, "the end of a run asks for an unexpected step");
  }
}

/// All workers run the same collectives in the same order, so at most one is open at a time.
void WholeRun::join_collective(Rank r, bool ends_stage, Action done) {
  workers_[r].after_collective = std::move(done);
  if (workers_[r].cut_off_by != kNoRank) fail_collective(r);
  if (!std::ranges::all_of(workers_, [](const Worker& w) { return static_cast<bool>(w.after_collective); })) return;
  if (ends_stage) history_.complete_stage();
  for (Rank each = 0; each < plot_.ranks; ++each) {
    later(draw(1, 30), [this, each, next = std::exchange(workers_[each].after_collective, {})] {
      if (is_at(each, Activity::kCollaborating)) next();
    });
  }
}

/// Closes the connections of a worker's communicator. Each of the others suspects the worker whose connection it sees
/// end first, which may be one that has only reacted to the failure.
void WholeRun::abort_collectives(Rank from, int most_delay) {
  for (Rank r = 0; r < plot_.ranks; ++r) {
    if (r == from) continue;
    later(draw(1, most_delay), [this, r, from] {
      if (workers_[r].cut_off_by != kNoRank) return;
      workers_[r].cut_off_by = from;
      if (workers_[r].after_collective) fail_collective(r);
    });
  }
}

void WholeRun::fail_collective(Rank r) {
  Worker& worker = workers_[r];
  worker.after_collective = {};
  if (!is_at(r, Activity::kCollaborating)) return;
  worker.activity = Activity::kHalted;
  abort_collectives(r, 10);
  // The driver asks for a verdict once its compute thread is idle.
  after(draw(1, 60), &processes_[r], [&member = processes_[r].member, suspect = worker.cut_off_by] {
    member.collective_failed(1, {FailureKind::kLost, "the connection has ended"}, {suspect});
  });
}

std::optional<std::string> WholeRun::run() {
  note(kNoRank, fmt::format("{}: {} workers, channels {:#x}", plot_.name, plot_.ranks, plot_.with_channels));
  for (Rank r = 0; r < plot_.ranks; ++r) {
    start({r, 1});
    later(draw(0, 50), [this, r] { enter_stage(r, history_.roster()); });
  }
  run_events();
  if (const auto& breach = history_.violation()) return fmt::format("a whole run with its {}", *breach);
  const auto violation = check_exits(script_, happened_, exits_);
  if (!violation) return std::nullopt;
  return fmt::format("a whole run ({} at {} ms): {}", plot_.name, happened_.mishap.value_or(Tick{0}).count(),
                     *violation);
}

}  // namespace

std::optional<std::string> simulate_whole_run(std::uint64_t seed, bool trace) {
  return WholeRun(draw_whole_run_plot(Random(seed, 5)), Random(seed, 6), trace).run();
}

}  // namespace concerto::sim
