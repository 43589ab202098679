// Replaces the threads of MemberDriver with events. A lease ends only through end_lease(), since etcd may keep one
// long after it has expired.
#include "sim/membership/group_drivers.hpp"

#include <algorithm>
#include <cstdio>

#include <fmt/format.h>

#include "comm/run_keys.hpp"

namespace concerto::sim {

void GroupDrivers::note(Rank rank, const std::string& what) const {
  if (trace_) fmt::print(stderr, "{:>6} {:>2} {}\n", now_.count(), static_cast<int>(rank), what);
}

bool GroupDrivers::suffers(Kind kind, Rank rank, Rank other) const {
  return std::ranges::any_of(plot_.incidents, [&](const Incident& each) {
    return each.kind == kind && now_ >= each.at && now_ < each.at + each.length && (each.ranks & mask_of(rank)) != 0 &&
           (other == kNoRank || (each.others & mask_of(other)) != 0);
  });
}

bool GroupDrivers::has_channel(const GroupProcess& from, const GroupProcess& to) const {
  const auto wants = [&](const GroupProcess& one, const GroupProcess& other) {
    return (plot_.with_channels & mask_of(one.life.rank)) != 0 &&
           std::ranges::count(one.member.channel_peers(), other.life) > 0;
  };
  return !to.is_gone && wants(from, to) && wants(to, from) && reaches(from.life.rank, to.life.rank);
}

// ---- processes ----

void GroupDrivers::run_events() {
  while (!history_.violation() && !std::ranges::all_of(processes_, &GroupProcess::is_gone)) {
    auto next = events_.extract(events_.begin());
    now_ = next.key();
    history_.require(now_ < kGroupHorizon, "the run hangs");
    happen(std::move(next.mapped()));
  }
}

void GroupDrivers::happen(Event event) {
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
  follow_decision(*process);
  if (member.is_over()) {
    note(process->life.rank, "ends: " + member.end().value_or(GroupEnd{}).why.failure.message);
    end(*process);
    return;
  }
  if (const auto next = member.take_call()) call(*process, *next);
}

void GroupDrivers::start(RankLife life) {
  if (std::ranges::count(processes_, life, &GroupProcess::life) > 0) return;
  if (now_ > Tick{0}) write({StoreCall::Kind::kCreate, run_keys::application(life.rank, life.incarnation)}, life);
  MemberOptions options;
  options.self = life;
  options.replaces_founder = life.rank < plot_.ranks;
  options.min_ranks = plot_.min_ranks;
  options.limits = plot_.limits;
  options.store_silence = plot_.store_silence;
  RunRecords records;
  records.take(history_.list());
  GroupProcess& process = processes_.emplace_back(options, std::move(records), now_);
  process.renewed = now_;
  process.member.has_channels((plot_.with_channels & mask_of(life.rank)) != 0);
  after(up_to(100), &process, [&] { tick(process); });
  after(up_to(100), &process, [&] { renew(process); });
  after(up_to(100), &process, [&] { poll(process); });
}

void GroupDrivers::end(GroupProcess& process) {
  process.is_gone = true;
  close_channels(process);
}

void GroupDrivers::close_channels(const GroupProcess& process) {
  for (GroupProcess& other : processes_) {
    if (!has_channel(process, other)) continue;
    std::erase_if(other.inbox, [&](const auto& beat) { return beat.first == process.life.rank; });
    after(up_to(5), &other, [&] { other.member.monitor().closed(process.life); });
  }
}

void GroupDrivers::tick(GroupProcess& process) {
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

// ---- the store ----

void GroupDrivers::ask_store(GroupProcess& process, std::function<Action()> serve, Action failed) {
  const bool is_away = suffers(Kind::kStoreAway, process.life.rank);
  const bool is_flaky = suffers(Kind::kStoreFlaky, process.life.rank);
  const bool is_answered = !is_away && (!is_flaky || random_.below(3) != 0);
  if (!is_answered) after(up_to(200), &process, std::move(failed));
  if (is_away || (!is_answered && random_.below(2) == 0)) return;
  const auto delay = [&] { return up_to(is_flaky && random_.below(3) == 0 ? 1'500 : 5); };
  const Tick back = delay();
  after(delay(), nullptr, [this, &process, serve = std::move(serve), is_answered, back] {
    Action answer = serve();
    if (is_answered) after(back, &process, std::move(answer));
  });
}

void GroupDrivers::call(GroupProcess& process, const StoreCall& call) {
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

void GroupDrivers::write(const StoreCall& call, RankLife author) {
  const std::size_t before = history_.events().size();
  history_.write(call, author, now_);
  if (history_.events().size() == before) return;
  note(author.rank, call.key + " = " + call.value);
  for (GroupProcess& process : processes_) after(up_to(10), &process, [&] { watch(process); });
}

/// A launcher sees that a process is stopped or gone, and nothing of the links between ranks.
void GroupDrivers::witness(const StoreCall& suspicion, Rank observer) {
  for (const GroupProcess& process : processes_) {
    const auto [rank, life] = process.life;
    if ((process.is_gone || now_ < process.frozen_until) &&
        suspicion.key == run_keys::suspicion(observer, rank, life)) {
      write({StoreCall::Kind::kCreate, run_keys::witness(rank, life), "it does not run"});
    }
  }
}

void GroupDrivers::watch(GroupProcess& process) {
  if (suffers(Kind::kStoreAway, process.life.rank) || suffers(Kind::kWatchHangs, process.life.rank)) return;
  while (process.watched < history_.events().size()) process.member.watched(history_.events()[process.watched++]);
}

void GroupDrivers::renew(GroupProcess& process) {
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

void GroupDrivers::poll(GroupProcess& process) {
  after(times_.poll_every, &process, [&] { poll(process); });
  if (suffers(Kind::kStoreAway, process.life.rank)) return;
  for (const auto& peer : process.member.monitor().peers()) {
    const auto& [beat, revision] = stored_beats_[peer.life.rank];
    process.member.monitor().polled(peer.life.rank, beat, revision);
  }
}

}  // namespace concerto::sim
