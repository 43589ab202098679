// The part of `Member` that turns suspicions into verdicts. It decides who is evicted, when the workers reconnect, and
// when the run cannot continue.
#include <algorithm>
#include <tuple>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "cluster/membership/member.hpp"
#include "comm/run_keys.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

/// How long a suspicion may go unconfirmed before the run fails, in units of `dead_after`.
constexpr int kLoneObserverTimeoutFactor = 5;
constexpr std::uint32_t kMostReconnections = 3;
/// A join counts as recent for this many training epochs, because that many can begin before any data is exchanged with
/// the new worker.
constexpr std::uint32_t kRecentJoinEpochs = 2;
/// How long to wait for another worker to report the cause of a failed collective.
constexpr Tick kExplanationTimeout{1'000};

/// Formats a list such as "ranks 0, 1 and 3".
std::string format_observers(std::vector<Rank> ranks) {
  if (ranks.size() == 1) return fmt::format("rank {}", ranks.front());
  std::ranges::sort(ranks);
  return fmt::format("ranks {} and {}", fmt::join(ranks.begin(), ranks.end() - 1, ", "), ranks.back());
}

const char* suspect_state_name(PeerMonitor::Sign sign) {
  return sign == PeerMonitor::Sign::kStalled ? "stalled" : "dead";
}

}  // namespace

std::vector<Rank> Member::accusers(RankLife suspect) const {
  std::vector<Rank> ranks;
  for (const Accusation& accusation : records_.accusations()) {
    const bool counts = roster().index_of(accusation.observer) || planted(NodeBug::kCountExpelledObserver);
    if (accusation.suspect == suspect && counts) ranks.push_back(accusation.observer);
  }
  return ranks;
}

bool Member::is_anybody_missed() const {
  return !records_.deaths().empty() ||
         std::ranges::any_of(monitor_.peers(), [](const Peer& peer) { return peer.sign != Sign::kNone; }) ||
         std::ranges::any_of(records_.accusations(), [&](const Accusation& accusation) {
           return roster().index_of(accusation.observer) &&
                  roster().has(accusation.suspect.rank, accusation.suspect.incarnation);
         });
}

/// Returns the next store call that brings this worker's suspicion keys in line with its current suspicions. An earlier
/// incarnation may have left some keys behind.
std::optional<StoreCall> Member::update_suspicions() const {
  const RankLife self = options_.self;
  // A suspicion needs a second observer. A worker that has stalled can be that observer by reporting itself.
  const bool is_stalled = node_.owes && since(moved_at_) > times().stalled_after;
  const auto key_of = [&](RankLife life) { return run_keys::suspicion(self.rank, life.rank, life.incarnation); };
  for (const auto& [observer, suspect] : records_.accusations()) {
    if (observer != self.rank || planted(NodeBug::kNeverWithdraw)) continue;
    const Peer* peer = monitor_.peer(suspect.rank);
    const bool is_missed = has_joined_ && peer != nullptr && peer->life == suspect && peer->sign != Sign::kNone;
    if (!is_missed && !(suspect == self && is_stalled)) return StoreCall{StoreCall::Kind::kErase, key_of(suspect)};
  }
  if (!has_joined_) return std::nullopt;
  for (const Peer& peer : monitor_.peers()) {
    if (peer.sign == Sign::kNone || records_.value(key_of(peer.life)) != nullptr) continue;
    return StoreCall{StoreCall::Kind::kPut, key_of(peer.life), monitor_.evidence(peer)};
  }
  if (!is_stalled || accusers(self).empty() || records_.value(key_of(self)) != nullptr) return std::nullopt;
  return StoreCall{StoreCall::Kind::kPut, key_of(self), "the worker itself reports no progress"};
}

std::optional<Roster> Member::find_loss() {
  if (!records_.deaths().empty()) {
    const RankLife dead = records_.deaths().front();
    const std::string* evidence = records_.value(run_keys::death(dead.rank, dead.incarnation));
    const Peer* peer = monitor_.peer(dead.rank);
    return expel(dead, "dead", evidence != nullptr ? *evidence : "",
                 peer != nullptr ? monitor_.missed_for(*peer) : Tick{0});
  }
  for (const Peer& peer : monitor_.peers()) {
    if (peer.sign == Sign::kNone) continue;
    if (std::optional<Roster> next = judge(peer)) return next;
  }
  return answer_accuser();
}

std::optional<Roster> Member::judge(const Peer& suspect) {
  const RankLife life = suspect.life;
  const char* const state = suspect_state_name(suspect.sign);
  const Tick took = monitor_.missed_for(suspect);
  if (!survives_losses()) return expel(life, state, monitor_.evidence(suspect), took);

  std::vector<Rank> observers = accusers(life);
  if (!planted(NodeBug::kConfirmOneself)) std::erase(observers, options_.self.rank);
  observers.push_back(options_.self.rank);
  const auto seen = [&] {
    return fmt::format("{} as seen by {}", monitor_.evidence(suspect), format_observers(observers));
  };
  if (observers.size() > 1) return expel(life, state, seen(), took);
  if (const std::string* witness = records_.value(run_keys::witness(life.rank, life.incarnation))) {
    return expel(life, state, fmt::format("{}, confirmed by a launcher ({})", seen(), *witness), took);
  }

  const Tick waited = since(suspect.suspected);
  // A worker that hears nothing from several peers may itself be cut off. It therefore waits longer, which gives the
  // other workers time to report it.
  const bool is_plain_cut = std::ranges::all_of(monitor_.peers(), [&](const Peer& peer) {
    return peer.life == life ? peer.silence >= times().suspect_after : peer.silence <= times().dead_after / 2;
  });
  const Tick patience = is_plain_cut ? times().confirm_within / 3 : times().dead_after;
  if (waited < patience || planted(NodeBug::kAwaitSecondForever)) return std::nullopt;
  const Rank self = options_.self.rank;
  const bool is_mutual = std::ranges::count(accusers(options_.self), life.rank) > 0;
  // Evict the worker that joined later, because it may not hold any state yet.
  if (is_mutual && std::pair(member_since(life.rank), life.rank) > std::pair(member_since(self), self)) {
    return expel(life, "unreachable", seen() + ", with the link down in both directions", took);
  }
  if (waited >= kLoneObserverTimeoutFactor * times().dead_after) {
    fail({{FailureKind::kUnreachable, fmt::format("{} is suspected to have failed: {}, but no second observer confirms "
                                                  "this; check the network between the two workers",
                                                  name(life.rank), seen())}});
  }
  return std::nullopt;
}

std::uint32_t Member::member_since(Rank rank) const {
  std::uint32_t epoch = 1;
  for (const Roster& each : records_.rosters()) {
    if (each.change == RosterChange::kJoined && each.subject.rank == rank) epoch = each.epoch;
  }
  return epoch;
}

void Member::note_accuser() {
  const std::vector<Rank> mine = accusers(options_.self);
  const Rank only = mine.size() == 1 ? mine.front() : kNoRank;
  if (std::exchange(accuser_, only) != only) accused_at_ = monitor_.awake();
}

/// Resolves a link that is broken in one direction only. This worker, the suspect, evicts itself, unless the accuser
/// also suspects other members or joined later.
std::optional<Roster> Member::answer_accuser() {
  const RankLife self = options_.self;
  const Peer* accuser = monitor_.peer(accuser_);
  if (accuser == nullptr || accuser->sign != Sign::kNone || planted(NodeBug::kIgnoreAccuser)) return std::nullopt;
  // An accuser that cannot reach the store cannot withdraw its suspicion, so the timer restarts.
  if (!accuser->last || accuser->last->is_paused) accused_at_ = monitor_.awake();
  const std::string* said = records_.value(run_keys::suspicion(accuser_, self.rank, self.incarnation));
  if (said == nullptr || since(accused_at_) < times().dead_after) return std::nullopt;
  const bool is_deaf = std::ranges::any_of(records_.accusations(), [&](const Accusation& each) {
    return each.observer == accuser_ && each.suspect != self &&
           roster().has(each.suspect.rank, each.suspect.incarnation);
  });
  const bool stays = (is_deaf && !planted(NodeBug::kYieldToDeaf)) || member_since(accuser_) > member_since(self.rank);
  return expel(stays ? accuser->life : self, "unreachable",
               fmt::format("rank {} still suspects rank {} ({}), although the link works in the other direction",
                           accuser_, self.rank, *said),
               since(accused_at_));
}

std::optional<Roster> Member::expel(RankLife life, const char* state, const std::string& evidence, Tick took) {
  const std::size_t left = roster().members.size() - 1;
  if (survives_losses() && left >= (planted(NodeBug::kIgnoreMinRanks) ? 1 : options_.min_ranks)) {
    Roster next = successor(RosterChange::kLost, life, evidence);
    next.took = took;
    return next;
  }
  std::string message = fmt::format("{} is {}: {}, {}", name(life.rank), state, evidence, here());
  if (survives_losses()) {
    message +=
        fmt::format("; this leaves only {} of the {} workers that --min-ranks requires", left, options_.min_ranks);
  }
  fail({{FailureKind::kLost, std::move(message)}, life == options_.self ? kNoRank : life.rank});
  return std::nullopt;
}

std::optional<Roster> Member::judge_collective(const FailedCollective& failed) {
  const FailureKind kind = failed.failure.kind;
  // No worker is dead, and a retry would fail again.
  if (kind == FailureKind::kMismatch || kind == FailureKind::kCorrupt) {
    fail({failed.failure, failed.suspects.size() == 1 ? failed.suspects.front() : kNoRank});
    return std::nullopt;
  }
  const Tick waited = since(failed.at);
  if (!survives_losses()) {
    if (planted(NodeBug::kBlameFirstSuspect)) fail(blame_for(failed));
    // Wait less after a stop request, because a user who stops a worker with failed exchanges usually knows the cause.
    if (waited >= kExplanationTimeout + (hurried_at_ ? Tick{0} : times().dead_after)) fail(blame_for(failed));
    return std::nullopt;
  }
  const bool all_answer = std::ranges::all_of(monitor_.peers(), [&](const Peer& peer) {
    return peer.heard > failed.at + times().poll_every && peer.last && !peer.last->is_paused;
  });
  // A flapping link can keep some worker under suspicion forever, so the wait is limited.
  const bool is_clear = !is_anybody_missed() || waited > (kLoneObserverTimeoutFactor + 1) * times().dead_after;
  if (waited < kExplanationTimeout || !all_answer || !is_clear) return std::nullopt;

  const bool is_join_recent = epochs_since_join_ <= kRecentJoinEpochs;
  const bool is_joiner_barred =
      is_join_recent && roster().change == RosterChange::kJoined && kind == FailureKind::kUnreachable;
  if ((reconnections_ < kMostReconnections || planted(NodeBug::kReconnectForever)) && !is_joiner_barred) {
    return successor(RosterChange::kReconnected, {}, failed.failure.message);
  }
  const Roster& before = records_.rosters()[roster().epoch - 1 - reconnections_];
  if (is_join_recent && before.change == RosterChange::kJoined) {
    return expel({before.subject.rank, before.subject.incarnation}, "unreachable",
                 "communication has been failing since this worker joined: " + failed.failure.message, waited);
  }
  FailRun why = blame_for(failed);
  why.failure.message += fmt::format("; all workers are alive and have reconnected {} times", reconnections_);
  fail(std::move(why));
  return std::nullopt;
}

FailRun Member::blame_for(const FailedCollective& failed) const {
  const auto behind = std::ranges::min_element(monitor_.peers(), {}, [](const Peer& peer) {
    const Heartbeat node = peer.last.value_or(Beat{}).node;
    return std::tuple(!node.owes, node.operation, node.progress);
  });
  Rank likely = kNoRank;
  std::string who = "a worker";
  if (failed.suspects.size() == 1) {
    likely = failed.suspects.front();
    who = name(likely) + " (connection closed)";
  } else if (behind != monitor_.peers().end()) {
    likely = behind->life.rank;
    who = name(likely) + (hurried_at_ ? " (the straggler)" : " (the straggler, still alive)");
  }
  return {{failed.failure.kind,
           fmt::format("{} did not complete a collective operation {}: {}", who, here(), failed.failure.message)},
          likely};
}

}  // namespace concerto
