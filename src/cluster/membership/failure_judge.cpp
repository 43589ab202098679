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

}  // namespace

FailureJudge::FailureJudge(Rank self, Rank ranks, JudgeOptions options, Tick now)
    : self_(self), options_(std::move(options)), began_(now), watched_(now) {
  CONCERTO_CHECK(options_.hosts.empty() || options_.hosts.size() == ranks, "a machine for each rank");
  if (options_.connect_within == Tick{0}) return;
  links_.resize(ranks);
  links_[self].has_met = true;
  missing_ = ranks - 1;
}

// ---- evidence ----

void FailureJudge::decide(FailRun verdict) {
  if (!verdict_) verdict_ = std::move(verdict);
}

void FailureJudge::stopped(const std::string& message) {
  decide({{FailureKind::kAborted, message}, kNoRank, !planted(NodeBug::kHideStop)});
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

std::optional<FailRun> FailureJudge::verdict(Tick now) {
  watched_ = now;
  return verdict_ ? verdict_ : miss_connections(now);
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
