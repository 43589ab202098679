// The work of a simulated group, and the incidents that strike it.
#include "sim/membership/group_run.hpp"

#include <algorithm>
#include <bit>
#include <utility>

#include <fmt/format.h>

#include "base/random/rng.hpp"
#include "comm/run_keys.hpp"
#include "sim/membership/group_drivers.hpp"

namespace concerto::sim {
namespace {

class GroupRun final : public GroupDrivers {
 public:
  GroupRun(std::uint64_t seed, bool trace) : GroupDrivers(draw_group_plot(seed), Random(seed, 78), trace) {}
  std::optional<std::string> run();

 private:
  [[nodiscard]] GroupProcess& process_of(RankLife life) {
    return *std::ranges::find(processes_, life, &GroupProcess::life);
  }

  void follow_work(GroupProcess& process) override;
  void follow_decision(GroupProcess& process) override;
  void work();
  void strike(const Incident& incident, GroupProcess& process);
  void strike(const Incident& incident);

  std::uint32_t steps_ = 1;
  std::uint32_t formed_ = 1;
  std::uint32_t broken_ = 0;       ///< the formation whose collectives have failed
  std::uint32_t moves_after_ = 0;  ///< the roster under which all members have decided to move blocks
  Tick held_up_for_{0};
};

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
  if (is_stalled) return;
  if (roster.epoch > 1 && plot_.min_ranks > 0 && !process.late_ticket && history_.removed_at(process.life) &&
      random_.below(8) == 0) {
    process.late_ticket = member.confirm();
  }
  if (history_.is_complete(roster.epoch)) {
    const auto next = static_cast<RunStage>(static_cast<int>(roster.stage) + 1);
    if (std::exchange(process.advanced_from, roster.epoch) != roster.epoch) member.advance(roster.epoch, next, {});
  } else if (roster.epoch == moves_after_) {
    member.offer(roster.epoch, RosterChange::kLeased, "a worker is slow", "order");
  } else if (roster.formed == broken_) {
    member.collective_failed(broken_, {FailureKind::kTimeout, "an exchange failed"}, {});
  } else if (random_.below(2) == 0 || now_ >= plot_.trains_until) {
    member.depart();
  }
}

void GroupRun::follow_decision(GroupProcess& process) {
  if (!process.late_ticket || process.member.is_over()) return;
  history_.require(!process.member.is_confirmed(*process.late_ticket), "an expelled rank is confirmed");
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
            process.member.roster().epoch != roster.epoch;
    is_held_up = is_held_up || now_ < process.frozen_until ||
                 std::ranges::any_of(roster.members, [&](const RosterMember& other) {
                   return other != each && !reaches(each.rank, other.rank);
                 });
  }
  held_up_for_ = is_held_up ? held_up_for_ + times_.tick_every : Tick{0};
  if (held_up_for_ > 2 * times_.dead_after) broken_ = formed_;
  if (is_held_up || waits || broken_ == formed_ || moves_after_ == roster.epoch) return;
  ++steps_;
  if (now_ >= (roster.stage == RunStage::kTraining ? plot_.trains_until : plot_.loads_until)) {
    history_.complete_stage();
  } else if (plot_.moves_blocks && roster.stage == RunStage::kTraining && random_.below(8) == 0) {
    moves_after_ = roster.epoch;
  }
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

std::optional<std::string> GroupRun::run() {
  note(kNoRank, fmt::format("{}: {} ranks, at least {}, channels {:#x}", plot_.name, plot_.ranks, plot_.min_ranks,
                            plot_.with_channels));
  for (Rank rank = 0; rank < plot_.ranks; ++rank) start({rank, 1});
  for (const Incident& incident : plot_.incidents) after(incident.at, nullptr, [this, incident] { strike(incident); });
  work();
  run_events();
  history_.check_outcome();
  return history_.violation();
}

}  // namespace

std::optional<std::string> simulate_group(std::uint64_t seed, bool trace) {
  return GroupRun(seed, trace).run();
}

}  // namespace concerto::sim
