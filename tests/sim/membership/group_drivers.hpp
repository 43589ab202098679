// Drives the `Member` of each worker in virtual time, as MemberDriver does with threads, and simulates the store and
// the heartbeat channels. A derived class adds the work that the workers do and the faults that they meet.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "base/random/rng.hpp"
#include "cluster/membership/member.hpp"
#include "sim/membership/group_history.hpp"
#include "sim/membership/group_plot.hpp"

namespace concerto::sim {

/// One incarnation of a worker.
struct GroupProcess {
  GroupProcess(const MemberOptions& options, RunRecords records, Tick now)
      : life(options.self), member(options, std::move(records), now) {}

  RankLife life;
  Member member;
  bool is_gone = false;
  Tick frozen_until{0};
  Tick stalled_until{0};
  Tick renewed{0};          ///< When the store last renewed its lease.
  std::size_t watched = 0;  ///< How many of the store's events it has seen.
  std::vector<std::pair<Rank, Beat>> inbox;
  bool is_unsure = false;  ///< The outcome of its last write is unknown.
  std::uint32_t advanced_from = 0;
  std::optional<std::uint64_t> late_ticket;  ///< A ticket that it drew after it was removed.
};

class GroupDrivers {
 public:
  GroupDrivers(const GroupDrivers&) = delete;
  GroupDrivers& operator=(const GroupDrivers&) = delete;
  virtual ~GroupDrivers() = default;

 protected:
  using Kind = Incident::Kind;
  using Action = std::function<void()>;

  GroupDrivers(GroupPlot plot, Random random, bool trace) : plot_(std::move(plot)), random_(random), trace_(trace) {}

  /// Lets the worker report its work to its member. Called at every tick.
  virtual void follow_work(GroupProcess& process) = 0;
  /// Called after every decision of the member, including the one that ends it.
  virtual void follow_decision(GroupProcess& process) = 0;

  /// Schedules `action`. If `process` is given, the action is an event of its member: it waits while the process is
  /// frozen, is dropped if the process is gone, and is followed by a decision.
  void after(Tick delay, GroupProcess* process, Action action) {
    events_.emplace(now_ + delay, Event{process, std::move(action)});
  }
  /// Runs events until all processes are gone or a promise is broken.
  void run_events();

  void start(RankLife life);
  void end(GroupProcess& process);
  void close_channels(const GroupProcess& process);
  void write(const StoreCall& call, RankLife author = {});
  /// Removes the worker's heartbeat from the store, until the worker takes a new lease at its next renewal.
  void end_lease(Rank rank) { stored_beats_[rank].first.reset(); }

  [[nodiscard]] bool suffers(Kind kind, Rank rank, Rank other = kNoRank) const;
  [[nodiscard]] bool reaches(Rank from, Rank to) const {
    return !suffers(Kind::kMute, from, to) && !suffers(Kind::kCut, from, to) && !suffers(Kind::kCut, to, from);
  }
  Tick up_to(unsigned most) { return Tick(1 + random_.below(most)); }
  void note(Rank rank, const std::string& what) const;

  GroupPlot plot_;
  Random random_;
  bool trace_;
  DetectorTimes times_{plot_.limits};
  GroupHistory history_{plot_};
  Tick now_{0};
  std::deque<GroupProcess> processes_;

 private:
  struct Event {
    GroupProcess* process = nullptr;
    Action action;
  };

  [[nodiscard]] bool has_channel(const GroupProcess& from, const GroupProcess& to) const;
  void happen(Event event);
  void tick(GroupProcess& process);

  /// `serve` runs at the store and returns the action that its answer causes in the process.
  void ask_store(GroupProcess& process, std::function<Action()> serve, Action failed);
  void call(GroupProcess& process, const StoreCall& call);
  void witness(const StoreCall& suspicion, Rank observer);
  void watch(GroupProcess& process);
  void renew(GroupProcess& process);
  void poll(GroupProcess& process);

  std::multimap<Tick, Event> events_;
  std::map<Rank, std::pair<std::optional<Beat>, Revision>> stored_beats_;
};

}  // namespace concerto::sim
