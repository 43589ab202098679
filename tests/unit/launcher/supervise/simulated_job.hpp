// Launchers with their real state machines around a store and a run that are made up. A seed decides who acts next and
// how far each launcher is behind the store. What must always hold is checked as it happens.
#pragma once

#include <algorithm>
#include <csignal>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

#include <gtest/gtest.h>

#include "base/random/rng.hpp"
#include "comm/run_keys.hpp"
#include "supervise/recovery.hpp"

namespace concerto::test {

inline constexpr ExitStatus kKilled{.is_signal = true, .value = SIGKILL};

struct SimulatedLauncher {
  SimulatedLauncher(const SupervisorOptions& supervising, const RecoveryOptions& recovering, Tick now)
      : node(recovering.node), supervisor(supervising), recovery(recovering, supervisor, now) {}

  std::uint32_t node;
  Supervisor supervisor;
  JobRecovery recovery;
  std::map<Rank, Incarnation> processes;
  std::deque<std::function<void()>> calls;
  std::size_t keys_seen = 0;
  std::size_t words_seen = 0;
  bool is_frozen = false;
  bool has_inherited = false;
  std::optional<Finish> finish;
};

class SimulatedJob {
 public:
  struct Start {
    std::uint32_t node = 0;
    std::uint32_t slot = 0;
    Tick time{0};
  };

  /// Its workers have completed the rendezvous, unless `has_met` is false. No launcher serves the store.
  explicit SimulatedJob(const JobPolicy& policy, std::uint64_t seed = 1, std::uint32_t slots = 100, bool drains = false,
                        bool has_met = true)
      : policy_(policy), random_(seed), slots_(slots), drains_(drains) {
    for (std::uint32_t node = 0; node < policy.nodes; ++node) add_launcher(0);
    for (Rank rank = 0; rank < policy.world_size(); ++rank) roster.members.push_back({.rank = rank, .incarnation = 1});
    if (has_met) write(run_keys::roster(1), encode_roster(roster));
    while (starts.size() < policy.world_size()) run_for(Tick{1});
  }

  void add_launcher(std::uint32_t entries, bool is_successor = false) {
    const auto node = static_cast<std::uint32_t>(launchers.size());
    SupervisorOptions supervising;
    supervising.node = node;
    supervising.nodes = policy_.nodes;
    supervising.fails_on_sigterm = drains_;
    for (Rank i = 0; entries == 0 && i < policy_.ranks_per_node; ++i) {
      supervising.ranks.push_back(node * policy_.ranks_per_node + i);
    }
    const RecoveryOptions recovering{.policy = policy_,
                                     .node = node,
                                     .joining_workers = entries,
                                     .is_successor = is_successor,
                                     .leaves_on_sigterm = drains_,
                                     .slots = slots_};
    launchers.emplace_back(supervising, recovering, now).supervisor.gather(now);
    words_.emplace_back([this, node](SimulatedLauncher& to) { to.supervisor.node_joined(node, "host", now); });
  }

  void advance(RunStage stage) {
    roster.stage = stage;
    change(RosterChange::kAdvanced, {kNoRank, 0});
  }

  void change(RosterChange what, const IncarnationId& life) {
    roster.change = what;
    roster.subject = {.rank = life.first, .incarnation = life.second};
    if (what != RosterChange::kLeaving) std::erase(roster.members, roster.subject);
    if (what == RosterChange::kJoined) roster.members.push_back(roster.subject);
    std::ranges::sort(roster.members, {}, &RosterMember::rank);
    ++roster.epoch;
    if (what != RosterChange::kAdvanced) roster.formed = roster.epoch;
    write(run_keys::roster(roster.epoch), encode_roster(roster));
  }

  /// Wherever that rank runs.
  void end_process(Rank rank, const ExitStatus& status = kKilled, const std::string& cause = {}) {
    for (SimulatedLauncher& one : launchers) {
      if (!one.is_frozen && one.processes.erase(rank) > 0) one.recovery.exited(rank, status, now, cause);
    }
  }

  /// With its machine; it may wake again.
  void freeze(std::uint32_t node) {
    launchers[node].is_frozen = true;
    end_lease(node);
  }

  void run_for(Tick time) {
    for (const Tick end = now + time; now < end; now += Tick{20}) {
      for (SimulatedLauncher& one : launchers) {
        if (!one.is_frozen && !one.finish) step(one);
      }
      if (random_.below(4) == 0) step_run();
    }
  }

  /// Ends the run; the status of each launcher, -1 for one that has not ended.
  std::vector<int> conclude() {
    advance(RunStage::kDone);
    const auto is_busy = [](const SimulatedLauncher& one) { return !one.is_frozen && !one.finish; };
    for (int i = 0; i < 150 && std::ranges::any_of(launchers, is_busy); ++i) run_for(Tick{100});
    std::vector<int> statuses;
    statuses.reserve(launchers.size());
    for (const SimulatedLauncher& one : launchers) statuses.push_back(one.finish ? one.finish->status : -1);
    return statuses;
  }

  Tick now{0};
  Roster roster;
  bool admits = true;         ///< whether new lives come to join
  bool stands_still = false;  ///< no member does anything
  Rank lingerer = kNoRank;    ///< does not end when the run is done
  std::deque<SimulatedLauncher> launchers;
  std::map<std::string, std::string> store;
  std::map<IncarnationId, Start> starts;
  std::string failure;  ///< of the job

 private:
  void write(const std::string& key, const std::string& value) {
    if (store.emplace(key, value).second) history_.push_back(key);
  }

  void end_lease(std::uint32_t node) {
    words_.emplace_back([this, node](SimulatedLauncher& to) {
      if (to.node != node) to.recovery.node_lost(node, "silent", now);
    });
  }

  /// Members that live expel the dead and admit the new.
  void step_run() {
    const auto is_dead = [this](const IncarnationId& life) {
      return store.contains(run_keys::death(life.first, life.second));
    };
    std::vector<IncarnationId> members;
    std::vector<IncarnationId> others;
    for (const SimulatedLauncher& one : launchers) {
      for (const auto& [rank, life] : one.processes) {
        if (!one.is_frozen) (roster.has(rank, life) ? members : others).emplace_back(rank, life);
      }
    }
    if (stands_still || members.empty() || !failure.empty()) return;
    if (roster.stage == RunStage::kDone) {
      for (const IncarnationId& life : members) {
        if (life.first != lingerer) return end_process(life.first, {});
      }
      return;
    }
    for (const RosterMember& member : std::vector(roster.members)) {
      const IncarnationId life{member.rank, member.incarnation};
      if (roster.members.size() > 1 && is_dead(life)) change(RosterChange::kLost, life);
    }
    if (drains_ && roster.stage == RunStage::kTraining) serve_a_leave();
    for (const IncarnationId& life : others) {
      const bool is_welcome = admits && roster.stage == RunStage::kTraining && !roster.index_of(life.first);
      if (is_welcome && !is_dead(life) && applicants_.erase(life) > 0) change(RosterChange::kJoined, life);
    }
  }

  /// One at a time, as the first member does.
  void serve_a_leave() {
    for (const RosterMember& member : std::vector(roster.members)) {
      const std::string wish = "leave " + std::to_string(member.rank) + " " + std::to_string(member.incarnation);
      for (const auto& [key, value] : store) {
        if (value != wish || !served_.insert(key).second) continue;
        if (roster.members.size() <= std::max<std::size_t>(policy_.min_ranks, 1))
          return write(run_keys::answer(key.substr(run_keys::kRequests.size())), "too few would remain");
        change(RosterChange::kLeft, {member.rank, member.incarnation});
        return end_process(member.rank, {});
      }
    }
  }

  void step(SimulatedLauncher& one) {
    while (one.keys_seen < history_.size() && random_.below(2) == 0) {
      const std::string& key = history_[one.keys_seen++];
      one.recovery.key_written(key, store.at(key));
    }
    while (one.words_seen < words_.size() && random_.below(2) == 0) words_[one.words_seen++](one);
    for (; !one.calls.empty() && random_.below(2) == 0; one.calls.pop_front()) one.calls.front()();
    one.supervisor.tick(now);
    one.recovery.tick(now);
    for (const RecoveryEffect& effect : one.recovery.take_effects()) {
      one.calls.emplace_back([this, &one, effect] { perform(one, effect); });
    }
    for (const SupervisorEffect& effect : one.supervisor.take_effects()) perform(one, effect);
  }

  void start(SimulatedLauncher& one, const IncarnationId& life, std::uint32_t slot) {
    EXPECT_TRUE(starts.emplace(life, Start{one.node, slot, now}).second) << "a life is started twice";
    EXPECT_TRUE(one.processes.insert(life).second) << "beside the life before";
    EXPECT_LT(slot, slots_);
    EXPECT_LT(life.first, policy_.max_ranks);
  }

  void perform(SimulatedLauncher& one, const RecoveryEffect& effect) {
    if (const auto* read = std::get_if<ReadRun>(&effect)) {
      for (const auto& [key, value] : store) one.recovery.key_written(key, value);
      one.recovery.read_done(read->ticket);
    } else if (const auto* create = std::get_if<CreateKey>(&effect)) {
      write(create->key, create->value);
      one.recovery.key_written(create->key, store.at(create->key));
    } else if (const auto* life = std::get_if<StartIncarnation>(&effect)) {
      if (!one.recovery.is_start_pending(life->life)) return;
      start(one, life->life, life->slot);
      applicants_.insert(life->life);
      one.recovery.started(life->life.first, 1, now);
    } else {
      one.has_inherited = true;
    }
  }

  void perform(SimulatedLauncher& one, const SupervisorEffect& effect) {
    const std::uint32_t node = one.node;
    if (const auto* spawn = std::get_if<SpawnRank>(&effect)) {
      start(one, {spawn->rank, 1}, spawn->rank % policy_.ranks_per_node);
      one.supervisor.started(spawn->rank, 1, now);
    } else if (const auto* signal = std::get_if<SignalRank>(&effect)) {
      const bool is_deadly = signal->number == SIGKILL || one.supervisor.is_failing();
      if (is_deadly && one.processes.erase(signal->rank) > 0) one.recovery.exited(signal->rank, kKilled, now);
    } else if (const auto* failed = std::get_if<PublishFailure>(&effect); failed != nullptr && failure.empty()) {
      failure = failed->failure.message;
      words_.emplace_back([this, why = failed->failure](SimulatedLauncher& to) { to.supervisor.job_failed(why, now); });
    } else if (std::holds_alternative<PublishStopping>(effect)) {
      words_.emplace_back([node](SimulatedLauncher& to) { to.supervisor.node_stopping(node, SIGTERM); });
    } else if (std::holds_alternative<PublishEnded>(effect)) {
      words_.emplace_back([this, node](SimulatedLauncher& to) { to.supervisor.node_ended(node, now); });
    } else if (std::holds_alternative<PublishLeft>(effect)) {
      words_.emplace_back([this, node](SimulatedLauncher& to) { to.supervisor.node_left(node, now); });
    } else if (const auto* finish = std::get_if<Finish>(&effect)) {
      EXPECT_TRUE(one.processes.empty()) << "an orphan";
      one.finish = *finish;
      if (finish->failure && !finish->job_goes_on && failure.empty()) failure = finish->failure->message;
      if (one.supervisor.has_withdrawn() || (node == 0 && !finish->job_goes_on)) end_lease(node);
    }
  }

  JobPolicy policy_;
  Random random_;
  std::uint32_t slots_;
  bool drains_;  ///< launchers have --leave-on-sigterm, and the run serves their requests
  std::set<std::string> served_;
  std::vector<std::string> history_;
  std::vector<std::function<void(SimulatedLauncher&)>> words_;
  std::set<IncarnationId> applicants_;
};

}  // namespace concerto::test
