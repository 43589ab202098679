// Implements `GroupConnector` (see assembly.hpp). A separate thread watches the group, and cancels connection attempts
// and exchanges that a later membership view has made obsolete. An abort may block, so the group's own threads cannot
// do this.
#include "cluster/membership/assembly.hpp"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstdint>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "cluster/membership/connections.hpp"

namespace concerto {
namespace {

bool must_abort_exchanges(const Roster& roster) {
  return roster.change == RosterChange::kLost || roster.change == RosterChange::kReconnected ||
         roster.change == RosterChange::kRolledBack || roster.is_first_start();
}

/// Erases the keys that any incarnation of `rank` has published to connect under views before `formed`. Keys that
/// remain after an error are erased the next time.
void erase_formations_before(Store& store, Rank rank, std::uint32_t formed) {
  const std::string prefix = fmt::format("ranks/{}/{}", rank, kFormations);
  const auto listing = store.list(prefix);
  if (!listing) return;
  for (const StoreEntry& entry : listing.value().entries) {
    std::uint32_t epoch = formed;
    (void)std::from_chars(entry.key.data() + prefix.size(), entry.key.data() + entry.key.size(), epoch);
    if (epoch < formed && !store.erase(entry.key)) return;
  }
}

}  // namespace

GroupConnector::GroupConnector(Group& group)
    : group_(&group),
      subscription_(group.on_change([this] { notify_change(); })),
      watcher_([this](const std::stop_token& stop) { watch_group(stop); }) {}

GroupConnector::~GroupConnector() {
  disconnect();
}

Communicator& GroupConnector::communicator_for(const Roster& roster) {
  if (!connections_ || roster.formed != roster_.formed) connect(roster);
  const std::lock_guard lock(mutex_);
  roster_ = roster;
  is_failure_reported_ = false;
  // The communicator may already have been aborted by this worker. Remember that, so that further exchanges on it count
  // as failed and lead to a reconnection, as they do on the other workers.
  if (connections_->communicator().failure()) was_handed_out_failed_ = true;
  return connections_->communicator();
}

bool GroupConnector::has_failed() const {
  if (!connections_ || is_failure_reported_) return false;
  const Communicator& communicator = connections_->communicator();
  const std::optional<CommFailure> failure = communicator.failure();
  // A communicator that was idle cannot be the cause of a failure.
  if (!failure || communicator.counters().interrupted_operations == 0) return false;
  return failure->failure.kind != FailureKind::kAborted || was_handed_out_failed_ || abort_reason().has_value();
}

void GroupConnector::await_verdict() {
  CONCERTO_CHECK(connections_ != nullptr, "a verdict on exchanges that have never been");
  abort_exchanges();
  const Communicator& communicator = connections_->communicator();
  CommFailure met = communicator.failure().value_or(CommFailure{});
  for (Rank& suspect : met.suspects) suspect = communicator.rank_at(suspect);
  is_failure_reported_ = true;
  group_->await_verdict(roster_, met.failure, met.suspects);
}

void GroupConnector::abort_exchanges() {
  if (connections_) connections_->communicator().abort("this worker has stopped communicating");
}

void GroupConnector::notify_change() {
  const std::lock_guard lock(change_mutex_);
  has_change_ = true;
  changed_.notify_one();
}

void GroupConnector::watch_group(const std::stop_token& stop) {
  for (;;) {
    {
      std::unique_lock lock(change_mutex_);
      if (!changed_.wait(lock, stop, [&] { return std::exchange(has_change_, false); })) return;
    }
    const std::lock_guard lock(mutex_);
    abort_if_obsolete();
  }
}

/// Returns the reason why the exchanges on the current communicator must end, if there is one.
std::optional<std::string> GroupConnector::abort_reason() const {
  if (const auto end = group_->end()) return make_run_error(end->why, group_->setup().job.rank).message();
  const std::vector<Roster> later = group_->rosters_after(roster_.formed);
  const auto ending = std::ranges::find_if(later, must_abort_exchanges);
  return ending == later.end() ? std::nullopt : std::optional(describe(*ending));
}

/// Returns whether `roster` is obsolete, so that some member may never connect for it.
bool GroupConnector::is_outdated(const Roster& roster) const {
  const Roster newest = group_->roster();
  return group_->end() || newest.formed > roster.formed || newest.stage == RunStage::kDone;
}

/// Requires `mutex_` to be held.
void GroupConnector::abort_if_obsolete() {
  if (!connections_) {
    if (is_outdated(roster_)) stop_.request_stop();
    return;
  }
  const std::optional<std::string> why = abort_reason();
  if (!why) return;
  // If this worker has left on request, the blocks that it handed over may still be in transit.
  if (const auto end = group_->end(); !end || end->kind != GroupEnd::Kind::kLeft) stop_.request_stop();
  connections_->communicator().abort(*why);
}

void GroupConnector::disconnect() {
  const std::lock_guard lock(mutex_);
  abort_if_obsolete();
  connections_.reset();
}

void GroupConnector::require_current(const Roster& roster) const {
  if (!is_outdated(roster)) return;
  if (const auto end = group_->end()) throw make_run_error(end->why, group_->setup().job.rank);
  throw Regroup();
}

void GroupConnector::connect(const Roster& roster) {
  const GroupSetup& setup = group_->setup();
  if (roster.formed < roster_.formed) throw Regroup();
  disconnect();
  {
    const std::lock_guard lock(mutex_);
    roster_ = roster;
    stop_ = {};
  }
  was_handed_out_failed_ = false;
  require_current(roster);
  if (!roster.has(setup.job.rank, setup.job.incarnation)) {
    (void)group_->await_next(roster);  // This throws once the end of the membership is known.
    throw Regroup();
  }
  std::unique_ptr<RankConnections> made = connect_members(roster);
  if (roster.formed > 1) erase_formations_before(setup.meeting_place.store(), setup.job.rank, roster.formed);
  const std::lock_guard lock(mutex_);
  if (stop_.stop_requested()) require_current(roster);
  connections_ = std::move(made);
}

/// Waits long enough for a dead worker to be evicted. A failure to connect under the first view ends the job, unless a
/// dead worker has caused it.
void GroupConnector::await_eviction() const {
  const ClusterConfig& cluster = group_->setup().config.cluster;
  const std::chrono::milliseconds limit(std::uint64_t{cluster.dead_after_ms} + cluster.heartbeat_ms);
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any().wait_for(lock, stop_.get_token(), limit, [] { return false; });
}

std::unique_ptr<RankConnections> GroupConnector::connect_members(const Roster& roster) {
  try {
    return std::make_unique<RankConnections>(*group_, roster, stop_.get_token());
  } catch (const NotConnected& error) {
    const bool may_have_died = error.kind() != FailureKind::kRefused && error.kind() != FailureKind::kMismatch;
    if (roster.epoch == 1 && may_have_died) await_eviction();
    require_current(roster);
    if (roster.epoch == 1) throw;
    group_->await_verdict(roster, {error.kind(), error.message()}, {});
    throw Regroup();
  } catch (const Error&) {
    require_current(roster);
    throw;
  }
}

}  // namespace concerto
