// Implements the verdicts of `FailureJudge` and their messages (see failure_judge.hpp).
#include "cluster/membership/failure_judge.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "base/check.hpp"
#include "planted_node.hpp"

namespace concerto {
namespace {

double seconds(Tick time) {
  return static_cast<double>(time.count()) / 1000.0;
}

/// Returns whether the failure needs no further evidence. If workers run different operations or data is corrupted, the
/// communicator knows the cause and no worker is dead.
bool has_known_cause(const Failure& failure) {
  return failure.kind == FailureKind::kMismatch || failure.kind == FailureKind::kCorrupt;
}

}  // namespace

FailureJudge::FailureJudge(Rank self, Rank ranks, JudgeOptions options, Tick now)
    : self_(self),
      options_(std::move(options)),
      detector_(ranks, self, options_.limits, now),
      began_(now),
      watched_(now),
      echoed_(now),
      waiting_since_(now) {
  CONCERTO_CHECK(options_.hosts.empty() || options_.hosts.size() == ranks, "a machine for each rank");
  if (ranks == 1) options_.store_silence = Tick{0};                      // A sole worker publishes no heartbeats.
  if (options_.store_silence > Tick{0}) detector_.excuse_all(now, now);  // The store may be unresponsive already.
  const std::vector<Rank> followed = followed_ranks(self, ranks);
  for (Rank rank = 0; rank < ranks; ++rank) {
    if (!options_.judges_others || std::ranges::find(followed, rank) == followed.end()) detector_.retire(rank);
  }
  if (options_.connect_within == Tick{0}) return;
  links_.resize(ranks);
  links_[self].has_met = true;
  missing_ = ranks - 1;
}

// ---- evidence ----

void FailureJudge::decide(FailRun verdict) {
  if (!verdict_) verdict_ = std::move(verdict);
}

void FailureJudge::failed(const std::string& message, Rank blamed) {
  decide({{FailureKind::kAborted, message}, blamed});
}

void FailureJudge::stopped(const std::string& message) {
  decide({{FailureKind::kAborted, message}, kNoRank, !planted(NodeBug::kHideStop)});
}

void FailureJudge::collective_failed(const Failure& failure, const std::vector<Rank>& suspects,
                                     const std::string& place, Tick now, std::vector<Effect>& out) {
  if (collective_ || verdict_) return;
  collective_ = {failure, suspects, place, now};
  detector_.withdraw_vouching();
  abort(failure.message, out);
  if (has_known_cause(failure)) decide({failure, suspects.size() == 1 ? suspects.front() : kNoRank});
  if (!options_.judges_others) decide({failure});
}

void FailureJudge::connected(Rank peer) {
  if (links_.empty() || std::exchange(links_[peer].has_met, true)) return;
  --missing_;
}

void FailureJudge::not_reached(Rank peer, const std::string& address, const std::string& why) {
  if (links_.empty()) return;
  links_[peer].address = address;
  if (!links_[peer].first_failed) links_[peer].first_failed = watched_;
  // Most error messages begin with the address, which would be redundant.
  links_[peer].why = why.starts_with(address + ": ") ? why.substr(address.size() + 2) : why;
}

// ---- verdicts ----

std::string FailureJudge::name(Rank rank) const {
  return options_.hosts.empty() ? fmt::format("rank {}", rank)
                                : fmt::format("rank {} on {}", rank, options_.hosts[rank]);
}

void FailureJudge::abort(const std::string& reason, std::vector<Effect>& out) {
  if (!std::exchange(has_aborted_, true)) out.emplace_back(AbortCollectives{reason});
}

bool FailureJudge::watch(Tick now, const Heartbeat& mine, const std::function<std::string()>& place,
                         std::vector<Effect>& out) {
  if (options_.store_silence > Tick{0} && now - watched_ > options_.limits.dead_after) {
    // This worker itself has been suspended.
    echoed_ = waiting_since_ = now;
    detector_.excuse_all(watched_, now);
  }
  watched_ = now;
  if (mine.owes) waiting_since_ = now;
  const bool is_alone = detector_.ranks() == 1;
  if (!is_alone && (!last_heartbeat_ || now - *last_heartbeat_ >= options_.limits.heartbeat_every)) {
    last_heartbeat_ = now;
    out.emplace_back(PublishHeartbeat{mine});
  }
  auto verdict = judge(now, place);
  if (!verdict) return false;
  if (!is_alone) abort(verdict->failure.message, out);
  out.emplace_back(*std::move(verdict));
  return true;
}

std::optional<FailRun> FailureJudge::judge(Tick now, const std::function<std::string()>& place) const {
  if (verdict_) return verdict_;
  const auto here = [&] {
    return fmt::format("while rank {} was {}", self_, collective_ ? collective_->place : place());
  };
  if (lost_store_)
    return FailRun{{FailureKind::kLost, fmt::format("the rendezvous store was lost {}: {}", here(), *lost_store_)}};
  const bool awaits_echo = options_.store_silence > Tick{0};
  if (awaits_echo && is_store_silent(now)) {
    if (auto missed = miss_store(now, here())) return missed;
  } else if (const auto found = detector_.judge(now, awaits_echo ? echoed_ : now)) {
    const char* verdict = found->verdict == Verdict::kDead ? "dead" : "stalled";
    return FailRun{
        {FailureKind::kLost, fmt::format("{} is {}: {}, {}", name(found->rank), verdict, found->evidence, here())},
        found->rank};
  }
  if (collective_) {
    // Wait less after a stop request, because a user who stops a worker with failed exchanges usually knows the cause.
    const Tick patience = is_hurried_ ? std::min(options_.blame_after, Tick{1'000}) : options_.blame_after;
    if (now - collective_->at >= patience) return blame_for_collective();
    return std::nullopt;
  }
  return miss_connections(now);
}

/// Returns a failure if a connection was not established in time. In each pair of workers, the higher rank connects and
/// therefore knows the error. Its time limit is slightly shorter, so that it reports first.
std::optional<FailRun> FailureJudge::miss_connections(Tick now) const {
  if (missing_ == 0 || planted(NodeBug::kAwaitConnectionsForever)) return std::nullopt;
  const Tick limit = options_.connect_within;
  const Tick first = limit - std::min(limit / 10, Tick{1'000});
  for (Rank peer = 0; peer < links_.size(); ++peer) {
    const Link& link = links_[peer];
    const bool connects_itself = peer > self_;
    const bool is_late = now - began_ >= (connects_itself ? limit : first);
    const bool is_barred = options_.retry_for > Tick{0} && now - link.first_failed.value_or(now) >= options_.retry_for;
    if (link.has_met || !(is_late || is_barred)) continue;
    const std::string address = connects_itself ? reached_at_ : link.address;
    const std::string why = connects_itself    ? "no incoming connection"
                            : link.why.empty() ? "the connection attempt is still pending"
                                               : link.why;
    // Neither worker is known to be at fault.
    return FailRun{{FailureKind::kUnreachable,
                    fmt::format("{} could not connect to {}{} within {:.1f} s: {}{}", name(std::max(peer, self_)),
                                name(std::min(peer, self_)), address.empty() ? "" : " at " + address,
                                seconds(is_late ? limit : now - began_), why, options_.connect_remedy)}};
  }
  return std::nullopt;
}

}  // namespace concerto
