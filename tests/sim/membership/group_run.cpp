// What runtime/cluster/member_driver does with threads, as events. Leases never end here, as etcd's may not for long.
#include "sim/membership/group_run.hpp"

#include <algorithm>
#include <bit>
#include <cstdio>
#include <deque>
#include <functional>
#include <map>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/rng.hpp"
#include "concerto/comm/run_keys.hpp"

#include "sim/membership/group_history.hpp"

namespace concerto::sim {
namespace {

struct GroupProcess {
  GroupProcess(const MemberOptions& options, RunRecords records, Tick now)
      : life(options.self), member(options, std::move(records), now) {}

  RankLife life;
  Member member;
  bool is_gone = false;
  Tick frozen_until{0};
  Tick stalled_until{0};
  Tick renewed{0};          ///< when the store last did
  std::size_t watched = 0;  ///< of the store's events
  std::vector<std::pair<Rank, Beat>> inbox;
  bool is_unsure = false;  ///< of its last write
  std::uint32_t advanced_from = 0;
  std::optional<std::uint64_t> late_ticket;  ///< drawn after it was removed
};

class GroupRun {
 public:
  GroupRun(std::uint64_t seed, bool trace) : plot_(draw_group_plot(seed)), random_(seed, 78), trace_(trace) {}
  std::optional<std::string> run();

 private:
  using Kind = Incident::Kind;
  using Action = std::function<void()>;
  struct Event {
    GroupProcess* process = nullptr;  ///< in which it happens, if in any
    Action action;
  };

  Tick up_to(unsigned most) { return Tick(1 + random_.below(most)); }
  void after(Tick delay, GroupProcess* process, Action action) {
    events_.emplace(now_ + delay, Event{process, std::move(action)});
  }
  void note(Rank rank, const std::string& what) const {
    if (trace_) fmt::print(stderr, "{:>6} {:>2} {}\n", now_.count(), static_cast<int>(rank), what);
  }
  [[nodiscard]] bool suffers(Kind kind, Rank rank, Rank other = kNoRank) const;
  [[nodiscard]] bool reaches(Rank from, Rank to) const {
    return !suffers(Kind::kMute, from, to) && !suffers(Kind::kCut, from, to) && !suffers(Kind::kCut, to, from);
  }
  /// The first member whose factors do not reach `rank`, if any.
  [[nodiscard]] RankLife unlinked_from(Rank rank, const Roster& roster) const;
  [[nodiscard]] bool has_channel(const GroupProcess& from, const GroupProcess& to) const;
  [[nodiscard]] GroupProcess& process_of(RankLife life) {
    return *std::ranges::find(processes_, life, &GroupProcess::life);
  }

  void happen(Event event);
  void start(RankLife life);
  void end(GroupProcess& process);
  void close_channels(const GroupProcess& process);
  void tick(GroupProcess& process);
  void follow_work(GroupProcess& process);
  void work();
  void strike(const Incident& incident, GroupProcess& process);
  void strike(const Incident& incident);

  /// `serve` acts at the store, and returns what the answer does in the process.
  void ask_store(GroupProcess& process, std::function<Action()> serve, Action failed);
  void call(GroupProcess& process, const StoreCall& call);
  void write(const StoreCall& call, RankLife author = {});
  void witness(const StoreCall& suspicion, Rank observer);
  void watch(GroupProcess& process);
  void renew(GroupProcess& process);
  void poll(GroupProcess& process);

  GroupPlot plot_;
  Random random_;
  bool trace_;
  DetectorTimes times_{kGroupLimits};
  GroupHistory history_{plot_};
  Tick now_{0};
  std::multimap<Tick, Event> events_;
  std::deque<GroupProcess> processes_;
  std::map<Rank, std::pair<Beat, Revision>> stored_beats_;
  std::uint32_t steps_ = 1;
  std::uint32_t formed_ = 1;
  std::uint32_t broken_ = 0;  ///< the formation whose collectives have failed
  Tick held_up_for_{0};
};

bool GroupRun::suffers(Kind kind, Rank rank, Rank other) const {
  return std::ranges::any_of(plot_.incidents, [&](const Incident& each) {
    return each.kind == kind && now_ >= each.at && now_ < each.at + each.length && (each.ranks & mask_of(rank)) != 0 &&
           (other == kNoRank || (each.others & mask_of(other)) != 0);
  });
}

RankLife GroupRun::unlinked_from(Rank rank, const Roster& roster) const {
  for (const RosterMember& other : roster.members) {
    if (other.rank != rank && suffers(Kind::kDeadLink, other.rank, rank)) return {other.rank, other.incarnation};
  }
  return {};
}

bool GroupRun::has_channel(const GroupProcess& from, const GroupProcess& to) const {
  const auto wants = [&](const GroupProcess& one, const GroupProcess& other) {
    return (plot_.with_channels & mask_of(one.life.rank)) != 0 &&
           std::ranges::count(one.member.channel_peers(), other.life) > 0;
  };
  return !to.is_gone && wants(from, to) && wants(to, from) && reaches(from.life.rank, to.life.rank);
}

// ---- processes ----

void GroupRun::happen(Event event) {
  GroupProcess* const process = event.process;
  if (process == nullptr) {
    event.action();
    return;
  }
  if (process->is_gone) return;
  if (now_ < process->frozen_until) {  // its threads wake in any order
    after(process->frozen_until - now_ + up_to(20), process, std::move(event.action));
    return;
  }
  Member& member = process->member;
  member.pass_time(now_);
  event.action();
  member.decide();
  history_.check_member(member, process->life, now_);
  history_.require(member.works_until() <= process->renewed + times_.pause_after, "a rank overrates its lease");
  if (member.is_over()) {
    note(process->life.rank, "ends: " + member.end().value_or(GroupEnd{}).why.failure.message);
    end(*process);
    return;
  }
  if (const auto ticket = process->late_ticket)
    history_.require(!member.is_confirmed(*ticket), "an expelled rank is confirmed");
  if (const auto next = member.take_call()) call(*process, *next);
}

void GroupRun::start(RankLife life) {
  if (std::ranges::count(processes_, life, &GroupProcess::life) > 0) return;
  if (now_ > Tick{0}) write({StoreCall::Kind::kCreate, run_keys::application(life.rank, life.incarnation)}, life);
  MemberOptions options;
  options.self = life;
  options.min_ranks = plot_.min_ranks;
  options.limits = kGroupLimits;
  options.store_silence = kGroupStoreSilence;
  RunRecords records;
  records.take(history_.list());
  GroupProcess& process = processes_.emplace_back(options, std::move(records), now_);
  process.renewed = now_;
  process.member.has_channels((plot_.with_channels & mask_of(life.rank)) != 0);
  after(up_to(100), &process, [&] { tick(process); });
  after(up_to(100), &process, [&] { renew(process); });
  after(up_to(100), &process, [&] { poll(process); });
}

void GroupRun::end(GroupProcess& process) {
  process.is_gone = true;
  close_channels(process);
}

void GroupRun::close_channels(const GroupProcess& process) {
  for (GroupProcess& other : processes_) {
    if (!has_channel(process, other)) continue;
    std::erase_if(other.inbox, [&](const auto& beat) { return beat.first == process.life.rank; });
    after(up_to(5), &other, [&] { other.member.monitor().closed(process.life); });
  }
}

void GroupRun::tick(GroupProcess& process) {
  Member& member = process.member;
  for (const auto& [rank, beat] : process.inbox) member.monitor().heard(rank, beat);
  process.inbox.clear();
  follow_work(process);
  watch(process);
  if (const auto beat = member.take_beat()) {
    for (GroupProcess& other : processes_) {
      if (!has_channel(process, other)) continue;
      if (now_ < other.frozen_until) {
        other.inbox.emplace_back(process.life.rank, *beat);
      } else {
        other.member.pass_time(now_);
        other.member.monitor().heard(process.life.rank, *beat);
      }
    }
  }
  for (const MemberLine& line : member.take_lines()) note(process.life.rank, line.text);
  after(times_.tick_every, &process, [&] { tick(process); });
}

/// What a rank's own thread tells its group.
void GroupRun::follow_work(GroupProcess& process) {
  Member& member = process.member;
  const Roster& roster = member.roster();
  member.suits(roster.epoch);
  if (!member.has_joined()) return;
  if (const auto request = member.rollback_to_check())
    member.rollback_checked(request->name, random_.below(4) == 0 ? "it is damaged" : "");
  const bool is_stalled = now_ < process.stalled_until;
  member.report({0, steps_, 0, 0, is_stalled}, {});
  member.miss_link(unlinked_from(process.life.rank, roster), times_.stalled_after);
  if (is_stalled) return;
  if (roster.epoch > 1 && plot_.min_ranks > 0 && !process.late_ticket && history_.removed_at(process.life) &&
      random_.below(8) == 0) {
    process.late_ticket = member.confirm();
  }
  if (history_.is_complete(roster.epoch)) {
    const auto next = static_cast<RunStage>(static_cast<int>(roster.stage) + 1);
    if (std::exchange(process.advanced_from, roster.epoch) != roster.epoch) member.advance(roster.epoch, next, {});
  } else if (roster.formed == broken_) {
    member.collective_failed(broken_, {FailureKind::kTimeout, "an exchange failed"}, {});
  } else if (random_.below(2) == 0 || now_ >= plot_.trains_until) {
    member.depart();
  }
}

/// A step that needs all members of the newest roster, as a collective does.
void GroupRun::work() {
  after(times_.tick_every, nullptr, [this] { work(); });
  const Roster& roster = history_.roster();
  if (std::exchange(formed_, roster.formed) != roster.formed) held_up_for_ = Tick{0};
  bool is_held_up = false;
  bool waits = false;
  for (const RosterMember& each : roster.members) {
    const GroupProcess& process = process_of({each.rank, each.incarnation});
    if (process.is_gone || suffers(Kind::kCollectivesFail, each.rank)) broken_ = formed_;
    waits = waits || process.member.is_paused() || now_ < process.stalled_until ||
            process.member.roster().epoch != roster.epoch || unlinked_from(each.rank, roster) != RankLife{};
    is_held_up = is_held_up || now_ < process.frozen_until ||
                 std::ranges::any_of(roster.members, [&](const RosterMember& other) {
                   return other != each && !reaches(each.rank, other.rank);
                 });
  }
  held_up_for_ = is_held_up ? held_up_for_ + times_.tick_every : Tick{0};
  if (held_up_for_ > 2 * times_.dead_after) broken_ = formed_;
  if (is_held_up || waits || broken_ == formed_) return;
  ++steps_;
  if (roster.stage != RunStage::kTraining || now_ >= plot_.trains_until) history_.complete_stage();
  if (roster.stage == RunStage::kPublishing && std::exchange(plot_.store_ends_before_done, false)) {
    plot_.incidents.push_back({Kind::kStoreAway, now_, kGroupHorizon, kEveryRank});
  }
}

void GroupRun::strike(const Incident& incident) {
  note(kNoRank, fmt::format("incident {} of ranks {:#x} and {:#x} for {} ms", static_cast<int>(incident.kind),
                            incident.ranks, incident.others, incident.length.count()));
  if (incident.kind == Kind::kJoin) start({static_cast<Rank>(std::countr_zero(incident.ranks)), 1});
  for (GroupProcess& process : processes_) {
    if (!process.is_gone && (incident.ranks & mask_of(process.life.rank)) != 0) strike(incident, process);
  }
}

void GroupRun::strike(const Incident& incident, GroupProcess& process) {
  const RankLife life = process.life;
  const auto request = [&](std::string what) {
    write({StoreCall::Kind::kCreate, run_keys::request(std::to_string(random_())), std::move(what)});
  };
  switch (incident.kind) {
    case Kind::kKill:
      end(process);
      if (plot_.launchers_tell)
        write({StoreCall::Kind::kCreate, run_keys::death(life.rank, life.incarnation), "killed"});
      if (plot_.launchers_restart)
        after(up_to(800), nullptr, [this, life] { start({life.rank, life.incarnation + 1}); });
      break;
    case Kind::kFreeze:
      process.frozen_until = std::max(process.frozen_until, now_ + incident.length);
      process.is_gone = incident.length >= kGroupHorizon;
      break;
    case Kind::kStall:
      process.stalled_until = now_ + incident.length;
      break;
    case Kind::kReset:
      close_channels(process);
      break;
    case Kind::kLeave:
      request(fmt::format("leave {} {}", life.rank, life.incarnation));
      break;
    case Kind::kRollback:
      request("rollback epoch-1");
      break;
    case Kind::kGiveUp:
      after({}, &process, [&] {
        process.member.give_up({{FailureKind::kAborted, "its disk failed"}, process.life.rank});
      });
      break;
    default:  // those that suffers() is asked for
      break;
  }
}

// ---- the store ----

void GroupRun::ask_store(GroupProcess& process, std::function<Action()> serve, Action failed) {
  const bool is_away = suffers(Kind::kStoreAway, process.life.rank);
  const bool is_flaky = suffers(Kind::kStoreFlaky, process.life.rank);
  const bool is_answered = !is_away && !(is_flaky && random_.below(3) == 0);
  if (!is_answered) after(up_to(200), &process, std::move(failed));
  if (is_away || (!is_answered && random_.below(2) == 0)) return;
  const auto delay = [&] { return up_to(is_flaky && random_.below(3) == 0 ? 1'500 : 5); };
  const Tick back = delay();
  after(delay(), nullptr, [this, &process, serve = std::move(serve), is_answered, back] {
    Action answer = serve();
    if (is_answered) after(back, &process, std::move(answer));
  });
}

void GroupRun::call(GroupProcess& process, const StoreCall& call) {
  history_.require(!process.is_unsure || call.kind == StoreCall::Kind::kRead,
                   "a write follows a timeout without a read");
  const auto serve = [this, &process, call]() -> Action {
    if (call.kind != StoreCall::Kind::kRead) {
      write(call, process.life);
      if (call.kind == StoreCall::Kind::kPut && plot_.launchers_witness) witness(call, process.life.rank);
      return [&process] { process.member.call_ended(true); };
    }
    return [&process, listing = history_.list()]() mutable {
      process.is_unsure = false;
      process.member.listed(std::move(listing));
    };
  };
  ask_store(process, serve, [&process] {
    process.is_unsure = true;
    process.member.call_ended(false);
  });
}

void GroupRun::write(const StoreCall& call, RankLife author) {
  const std::size_t before = history_.events().size();
  history_.write(call, author, now_);
  if (history_.events().size() == before) return;
  note(author.rank, call.key + " = " + call.value);
  for (GroupProcess& process : processes_) after(up_to(10), &process, [&] { watch(process); });
}

/// A launcher sees that a process is stopped or gone, and nothing of the links between ranks.
void GroupRun::witness(const StoreCall& suspicion, Rank observer) {
  for (const GroupProcess& process : processes_) {
    const auto [rank, life] = process.life;
    if ((process.is_gone || now_ < process.frozen_until) &&
        suspicion.key == run_keys::suspicion(observer, rank, life)) {
      write({StoreCall::Kind::kCreate, run_keys::witness(rank, life), "it does not run"});
    }
  }
}

void GroupRun::watch(GroupProcess& process) {
  if (suffers(Kind::kStoreAway, process.life.rank) || suffers(Kind::kWatchHangs, process.life.rank)) return;
  while (process.watched < history_.events().size()) process.member.watched(history_.events()[process.watched++]);
}

void GroupRun::renew(GroupProcess& process) {
  const auto again = [this, &process](Tick delay) { after(delay, &process, [this, &process] { renew(process); }); };
  const auto serve = [this, &process, again, began = now_, beat = process.member.beat()]() -> Action {
    process.renewed = now_;
    auto& stored = stored_beats_[process.life.rank];
    stored = {beat, stored.second + 1};
    return [this, &process, again, began, is_behind = history_.roster().epoch > beat.roster] {
      process.member.renewed(began, is_behind);
      again(std::max(began + times_.renew_every - now_, Tick{0}));
    };
  };
  ask_store(process, serve, [again] { again(Tick{100}); });
}

void GroupRun::poll(GroupProcess& process) {
  after(times_.poll_every, &process, [&] { poll(process); });
  if (suffers(Kind::kStoreAway, process.life.rank)) return;
  for (const auto& peer : process.member.monitor().peers()) {
    const auto& [beat, revision] = stored_beats_[peer.life.rank];
    process.member.monitor().polled(peer.life.rank, beat, revision);
  }
}

std::optional<std::string> GroupRun::run() {
  note(kNoRank, fmt::format("{}: {} ranks, at least {}, channels {:#x}", plot_.name, plot_.ranks, plot_.min_ranks,
                            plot_.with_channels));
  for (Rank rank = 0; rank < plot_.ranks; ++rank) start({rank, 1});
  for (const Incident& incident : plot_.incidents) after(incident.at, nullptr, [this, incident] { strike(incident); });
  work();
  while (!history_.violation() && !std::ranges::all_of(processes_, &GroupProcess::is_gone)) {
    auto next = events_.extract(events_.begin());
    now_ = next.key();
    history_.require(now_ < kGroupHorizon, "the run hangs");
    happen(std::move(next.mapped()));
  }
  history_.check_outcome();
  return history_.violation();
}

}  // namespace

std::optional<std::string> simulate_group(std::uint64_t seed, bool trace) {
  return GroupRun(seed, trace).run();
}

}  // namespace concerto::sim
