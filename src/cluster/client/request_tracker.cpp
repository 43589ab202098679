// An answer key rejects a request or says that nothing needs to change. A membership view that names the request grants
// it, and that view or a later one completes it.
#include "cluster/client/request_tracker.hpp"

#include <fmt/format.h>

#include "comm/run_keys.hpp"

namespace concerto {
namespace {

std::optional<RequestOutcome> granted_request_outcome(const Roster& grant, const Roster& later) {
  using enum RequestOutcome::Kind;
  if (grant.change == RosterChange::kDialed) return RequestOutcome{kDone, describe(grant)};
  if (grant.change == RosterChange::kRolledBack) {
    if (later.stage == RunStage::kStarting) return std::nullopt;
    return RequestOutcome{kDone, describe(grant)};
  }
  const RosterMember& leaver = grant.subject;
  if (later.has(leaver.rank, leaver.incarnation)) {
    const bool is_leaving = later.members[later.index_of(leaver.rank).value_or(0)].is_leaving;
    if (is_leaving || later.change != RosterChange::kLost) return std::nullopt;
    return RequestOutcome{kInterrupted, fmt::format("rank {} cannot leave: the run needs it because rank {} was lost",
                                                    leaver.rank, later.subject.rank)};
  }
  if (later.change == RosterChange::kLeft) return RequestOutcome{kDone, fmt::format("rank {} has left", leaver.rank)};
  return RequestOutcome{kInterrupted, fmt::format("rank {} was lost before it had handed over its blocks: {}",
                                                  leaver.rank, later.evidence)};
}

}  // namespace

std::optional<RequestOutcome> RequestTracker::process_entry(const StoreEntry& entry) {
  using enum RequestOutcome::Kind;
  if (entry.key == run_keys::answer(name_) && !grant_) {
    if (!entry.value.starts_with(run_keys::kIsSoAlready)) return RequestOutcome{kRefused, entry.value};
    return RequestOutcome{kDone, entry.value.substr(run_keys::kIsSoAlready.size())};
  }
  if (entry.key == run_keys::kFailure) return RequestOutcome{kInterrupted, "the job has failed: " + entry.value};
  const auto roster = entry.key.starts_with(run_keys::kRosters) ? parse_roster(entry.value) : std::nullopt;
  if (!roster) return std::nullopt;
  if (!grant_ && granted_request(*roster) == name_) grant_ = roster;
  if (grant_ && roster->epoch >= grant_->epoch) {
    if (auto outcome = granted_request_outcome(*grant_, *roster)) return outcome;
  }
  if (roster->stage == RunStage::kDone)
    return RequestOutcome{kInterrupted, "the run ended before the request was completed"};
  return std::nullopt;
}

}  // namespace concerto
