// Connects each worker's node with its `Member` as RankedTraining and the collective driver do, and simulates the
// communicator. GroupDrivers provides the store and the heartbeats.
#include "sim/membership/whole_run.hpp"

#include <algorithm>
#include <functional>
#include <memory>
#include <utility>
#include <variant>
#include <vector>

#include <fmt/format.h>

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
  enum class Activity : std::uint8_t {
    kCollaborating,   ///< It runs a stage that consists of collectives.
    kAwaitingRoster,  ///< It has proposed the next stage.
    kHalted,          ///< It has failed and waits for its member's verdict, or it is gone.
  };
  struct Worker {
    RunStage stage = RunStage::kStarting;
    std::uint32_t roster = 1;  ///< The epoch of the roster that began `stage`.
    Activity activity = Activity::kCollaborating;
    std::unique_ptr<Node> node;
    bool is_asked_to_stop = false;
    Action after_collective;  ///< Set while it waits in a collective.
    Rank cut_off_by = kNoRank;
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

  void schedule_script();
  void begin_mishap();
  void silence_store(RankMask ranks, Tick length) {
    plot_.incidents.push_back({Kind::kStoreAway, now_, length, ranks});
  }
  void restart_store();

  void begin_training(Rank r);
  void perform(Rank r, const Effect& effect);
  void resume(Rank r, const std::function<void(Node&)>& event);
  void join_collective(Rank r, bool ends_stage, Action done);
  void abort_collectives(Rank from, int most_delay);
  void fail_collective(Rank r);

  WholeRunPlot script_;
  std::vector<Worker> workers_;
  bool has_agreed_to_stop_ = false;
  bool has_final_meeting_begun_ = false;
  std::optional<Tick> mishap_at_;
  std::vector<WorkerExit> exits_;
};

// ---- stages ----

void WholeRun::follow_work(GroupProcess& process) {
  const Rank r = process.life.rank;
  const Worker& worker = workers_[r];
  if (worker.is_asked_to_stop) process.member.hurry();
  Heartbeat heartbeat;
  std::string place;
  if (is_at(r, Activity::kCollaborating) && worker.stage == RunStage::kTraining) {
    heartbeat = worker.node->heartbeat();
    place = "in " + worker.node->place();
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
  } else if (member.roster().stage != workers_[r].stage && is_at(r, Activity::kAwaitingRoster)) {
    enter_stage(r, member.roster());
  }
}

void WholeRun::enter_stage(Rank r, const Roster& roster) {
  Worker& worker = workers_[r];
  worker.stage = roster.stage;
  worker.roster = roster.epoch;
  worker.activity = Activity::kCollaborating;
  if (roster.stage != RunStage::kTraining) return join_collective(r, true, [this, r] { advance(r); });
  if (std::ranges::count(workers_, roster.stage, &Worker::stage) == plot_.ranks) schedule_script();
  begin_training(r);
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
  abort_collectives(r, 200);
}

// ---- mishaps ----

/// Schedules the events that are timed from the moment when the last worker begins to train.
void WholeRun::schedule_script() {
  if (script_.mishap != Mishap::kNone) later(script_.mishap_after, [this] { begin_mishap(); });
  for (Rank r = 0; r < plot_.ranks; ++r) {
    if (!script_.stop_after || (script_.stopped & mask_of(r)) == 0) continue;
    later(*script_.stop_after + draw(0, 20), [this, r] { workers_[r].is_asked_to_stop = true; });
  }
}

void WholeRun::begin_mishap() {
  // Once a worker has begun the final meeting, a mishap may come too late to affect some workers, or all.
  if (has_final_meeting_begun_) return;
  const Rank victim = script_.victim;
  mishap_at_ = now_;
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
      give_up(victim, {{FailureKind::kAborted, "it diverged"}, victim});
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

// ---- training ----

void WholeRun::begin_training(Rank r) {
  workers_[r].node = std::make_unique<Node>(NodeOptions{r, plot_.ranks, script_.epochs}, 1);
  resume(r, &Node::start);
}

/// Gives the node one event and performs the effects.
void WholeRun::resume(Rank r, const std::function<void(Node&)>& event) {
  if (!is_at(r, Activity::kCollaborating)) return;
  event(*workers_[r].node);
  for (const Effect& effect : workers_[r].node->take_effects()) perform(r, effect);
}

void WholeRun::perform(Rank r, const Effect& effect) {
  const auto then = [this, r](const std::function<void(Node&)>& event) {
    return [this, r, event] { resume(r, event); };
  };
  const auto compute = [&](const std::function<void(Node&)>& event) {
    later(script_.is_slow_end && r == script_.other ? draw(6'000, 9'000) : draw(1, 60), then(event));
  };
  if (std::holds_alternative<ExchangeFacts>(effect)) {
    join_collective(r, false, then(&Node::facts_exchanged));
  } else if (std::holds_alternative<BeginSweep>(effect)) {
    later({}, then([](Node& node) { node.sweep_begun(plan_rounds(SweepOutline{})); }));
  } else if (const auto* run = std::get_if<RunStep>(&effect)) {
    const Tick takes = script_.step / 2 + draw(0, static_cast<int>(script_.step.count()));
    later(takes, then([step = run->step](Node& node) { node.step_finished(step); }));
  } else if (const auto* exchange = std::get_if<ExchangeRows>(&effect)) {
    join_collective(r, false, then([step = exchange->step](Node& node) { node.rows_exchanged(step); }));
  } else if (const auto* install = std::get_if<InstallRows>(&effect)) {
    later({}, then([step = install->step](Node& node) { node.rows_installed(step); }));
  } else if (std::holds_alternative<MeasureEpoch>(effect)) {
    has_agreed_to_stop_ = has_agreed_to_stop_ || workers_[r].is_asked_to_stop;
    later(draw(1, 60), then(&Node::epoch_measured));
  } else if (std::holds_alternative<DecideEpoch>(effect)) {
    later(draw(1, 60), then([goes_on = !has_agreed_to_stop_](Node& node) { node.epoch_decided(goes_on); }));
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
    history_.require(false, "a run asks for an unexpected step");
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
  const auto violation = check_exits(script_, mishap_at_, exits_);
  if (!violation) return std::nullopt;
  return fmt::format("a whole run ({} at {} ms): {}", plot_.name, mishap_at_.value_or(Tick{0}).count(), *violation);
}

}  // namespace

std::optional<std::string> simulate_whole_run(std::uint64_t seed, bool trace) {
  return WholeRun(draw_whole_run_plot(Random(seed, 5)), Random(seed, 6), trace).run();
}

}  // namespace concerto::sim
