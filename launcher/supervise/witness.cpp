// Detects a silent worker by comparing its heartbeats with those of the worker that suspects it.
#include "supervise/witness.hpp"

#include <algorithm>
#include <string_view>

#include <fmt/format.h>

#include "comm/run_keys.hpp"

namespace concerto {
namespace {

/// Three heartbeats of the observer span two whole periods, so one late heartbeat does not count as evidence.
constexpr std::size_t kMissedHeartbeats = 3;

}  // namespace

void Witness::observe_key(const std::string& key, bool is_deletion) {
  if (const auto numbers = numbers_in_key(key, run_keys::kSuspicions); numbers.size() == 3) {
    const Suspicion suspicion{numbers[0], {numbers[1], numbers[2]}};
    suspicions_.erase(suspicion);
    if (!is_deletion) suspicions_.insert(suspicion);
    return;
  }
  if (is_deletion || !key.ends_with("/heartbeat")) return;
  const auto rank = numbers_in_key(std::string_view(key).substr(0, key.rfind('/')), "details/");
  if (rank.size() != 1) return;
  std::deque<std::uint64_t>& recent = recent_[rank[0]];
  recent.push_back(++heartbeats_);
  if (recent.size() > kMissedHeartbeats) recent.pop_front();
}

bool Witness::is_between_members(const Suspicion& suspicion, const Roster& roster) {
  const auto& [observer, suspect] = suspicion;
  return roster.index_of(observer).has_value() && roster.has(suspect.first, suspect.second);
}

bool Witness::has_suspects(const Roster& roster) const {
  return std::ranges::any_of(suspicions_, [&](const Suspicion& one) { return is_between_members(one, roster); });
}

bool Witness::is_silent(Rank suspect, Rank observer) const {
  const auto clock = recent_.find(observer);
  if (clock == recent_.end() || clock->second.size() < kMissedHeartbeats) return false;
  const auto heard = recent_.find(suspect);
  return heard == recent_.end() || heard->second.back() < clock->second.front();
}

std::vector<Witness::SuspicionUpdate> Witness::review_suspicions(
    const Roster& roster, const std::function<bool(const IncarnationId&)>& is_stopped) {
  std::map<IncarnationId, std::string> shared;
  for (const Suspicion& suspicion : suspicions_) {
    if (!is_between_members(suspicion, roster)) continue;
    const auto& [observer, suspect] = suspicion;
    if (is_stopped(suspect)) {
      shared[suspect] = "its process is stopped";
    } else if (is_silent(suspect.first, observer)) {
      shared[suspect] = fmt::format("no heartbeat in the store during the last {} heartbeats of rank {}",
                                    kMissedHeartbeats, observer);
    }
  }
  std::vector<SuspicionUpdate> changes;
  for (const IncarnationId& suspect : witnessed_) {
    if (!shared.contains(suspect)) changes.push_back({.suspect = suspect, .evidence = std::nullopt});
  }
  for (const SuspicionUpdate& change : changes) witnessed_.erase(change.suspect);
  for (const auto& [suspect, evidence] : shared) {
    if (witnessed_.insert(suspect).second) changes.push_back({.suspect = suspect, .evidence = evidence});
  }
  return changes;
}

}  // namespace concerto
