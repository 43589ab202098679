// The part of `FailureJudge` that detects failures of other workers and of the store. The programs use `Member` for
// this instead.
#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "cluster/membership/failure_judge.hpp"

namespace concerto {
namespace {

double ticks_to_seconds(Tick time) {
  return static_cast<double>(time.count()) / 1000.0;
}

}  // namespace

void FailureJudge::heard(Rank rank, const Heartbeat& heartbeat, Tick now) {
  if (rank != self_) return detector_.hear(rank, heartbeat, now);
  if (is_store_silent(now)) detector_.excuse_all(echoed_, now);
  echoed_ = now;
}

void FailureJudge::exchanged(Rank rank) {
  waiting_since_ = watched_;
  if (rank != kNoRank) return detector_.vouch(rank, watched_);
  for (Rank each = 0; each < detector_.ranks(); ++each) detector_.vouch(each, watched_);
}

void FailureJudge::lost(Rank rank, const std::string& evidence) {
  if (rank != self_) detector_.lose(rank, evidence);
}

void FailureJudge::gave_up(Rank rank, const FailRun& why) {
  if (rank == self_) return;
  FailRun verdict = why;
  // A worker that blames itself does not name itself in its message, so add the name. A message that blames another
  // worker already names that worker.
  if (why.blamed == rank) verdict.failure.message = fmt::format("{} failed: {}", name(rank), why.failure.message);
  decide(std::move(verdict));
}

void FailureJudge::store_lost(const std::string& message) {
  if (!lost_store_) lost_store_ = message;
}

bool FailureJudge::is_store_silent(Tick now) const {
  const DetectorLimits& limits = options_.limits;
  return options_.store_silence > Tick{0} &&
         now - echoed_ > std::max(2 * limits.heartbeat_every, limits.dead_after / 3);
}

std::optional<FailRun> FailureJudge::miss_store(Tick now, const std::string& here) const {
  const bool is_over = now - echoed_ > options_.store_silence;
  const bool is_left_alone = is_hurried_ && now - waiting_since_ > options_.limits.dead_after;
  if (!is_over && !is_left_alone) return std::nullopt;
  return FailRun{
      {FailureKind::kLost, fmt::format("the rendezvous store was lost {}: {} has not responded for {:.1f} s{}", here,
                                       options_.store, ticks_to_seconds(now - echoed_),
                                       is_over ? options_.store_remedy : ", and neither have the other workers")}};
}

FailRun FailureJudge::blame_for_collective() const {
  const auto& [failure, suspects, place, at] = *collective_;
  const bool has_suspect = suspects.size() == 1;
  const Rank likely = has_suspect ? suspects.front() : detector_.furthest_behind().value_or(kNoRank);
  const char* const behind = is_hurried_ ? "the straggler" : "the straggler, still alive";
  const std::string who =
      likely == kNoRank ? "a worker" : fmt::format("{} ({})", name(likely), has_suspect ? "connection closed" : behind);
  return {{failure.kind, fmt::format("{} did not complete a collective operation while rank {} was {}: {}", who, self_,
                                     place, failure.message)},
          likely};
}

}  // namespace concerto
