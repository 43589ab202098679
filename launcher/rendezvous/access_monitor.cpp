// The thread runs one watch on the store, and performs the scheduled writes between its results.
#include "rendezvous/access_monitor.hpp"

#include <algorithm>
#include <utility>

#include <fmt/format.h>

#include "comm/roles.hpp"
#include "comm/run_keys.hpp"
#include "http/periodic_task.hpp"

namespace concerto {
namespace {

constexpr std::chrono::milliseconds kAccessPollInterval{200};

}  // namespace

void AccessMonitor::start(Store& store, Revision job_revision) {
  thread_ = std::jthread([this, &store, job_revision](const std::stop_token& stop) { run(store, job_revision, stop); });
}

void AccessMonitor::stop() {
  thread_ = {};
}

void AccessMonitor::record_grant(const Identity& identity, WallTime until) {
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(until.time_since_epoch()).count();
  schedule_write({}, {std::string(run_keys::kGranted) + name_in_keys(identity), std::to_string(seconds)});
  schedule_write(until, {revocation_key(identity), "its certificate has expired"});
}

void AccessMonitor::schedule_write(WallTime time, ScheduledWrite due) {
  const std::scoped_lock lock(mutex_);
  due_.emplace(time, std::move(due));
}

void AccessMonitor::run(Store& store, Revision after, const std::stop_token& stop) {
  auto watch = store.watch(run_keys::kAll, after);
  for (; !watch && !stop.stop_requested(); serve::sleep_unless_stopped(kAccessPollInterval, stop))
    watch = store.watch(run_keys::kAll, after);
  if (!watch) return;
  const std::stop_callback interrupt(stop, [&watch] { watch.value()->interrupt(); });
  while (!stop.stop_requested()) {
    auto batch = watch.value()->next(kAccessPollInterval);
    if (!batch) {
      serve::sleep_unless_stopped(kAccessPollInterval, stop);
      continue;
    }
    handle_events(store, std::move(batch).value().events);
    perform_due_writes(store);
    audit_writer_.collect_events(store);
  }
  if (!audit_writer_.is_open()) return;
  const auto last = store.list(run_keys::kAll);
  if (!last) return;
  std::vector<StoreEvent> events;
  for (const StoreEntry& entry : last.value().entries) events.push_back({.entry = entry});
  handle_events(store, std::move(events));
  audit_writer_.collect_events(store);
}

void AccessMonitor::handle_events(Store& store, std::vector<StoreEvent> events) {
  std::ranges::stable_sort(events, {}, [](const StoreEvent& event) { return event.entry.modified; });
  for (const auto& [is_deletion, entry] : events) {
    if (is_deletion || entry.modified <= handled_revision_) continue;
    handled_revision_ = entry.modified;
    if (entry.key == run_keys::kAuditLog) {
      audit_writer_.open(entry.value, store);
    } else if (entry.key == run_keys::kFailure) {
      audit_writer_.add({"failed", audit_writer_.name(), entry.value});
    } else if (entry.key.starts_with(run_keys::kRosters)) {
      if (const auto roster = parse_roster(entry.value)) handle_roster(*roster);
    } else if (entry.key.starts_with(run_keys::kRevoked)) {
      const auto who = parse_name_in_keys(job_, std::string_view(entry.key).substr(run_keys::kRevoked.size()));
      if (!who || !can_be_revoked(*who)) continue;
      if (who->role == Role::kLauncher) has_revoked_a_launcher_ = true;
      audit_writer_.add_once(entry.modified,
                             {"revoked", audit_writer_.name(), fmt::format("{}: {}", to_string(*who), entry.value)});
    }
  }
}

void AccessMonitor::handle_roster(const Roster& roster) {
  audit_writer_.log_roster(roster);
  if (!revokes_ || (roster.change != RosterChange::kLost && roster.change != RosterChange::kLeft)) return;
  const Identity gone{job_, Role::kRank, roster.subject.rank, roster.subject.incarnation};
  schedule_write(std::chrono::system_clock::now() + kRankIsRevokedAfter,
                 {revocation_key(gone), fmt::format("incarnation {} is no longer a member", gone.incarnation)});
}

void AccessMonitor::perform_due_writes(Store& store) {
  for (;;) {
    std::unique_lock lock(mutex_);
    if (due_.empty() || due_.begin()->first > std::chrono::system_clock::now()) return;
    auto due = due_.extract(due_.begin());
    lock.unlock();
    if (store.compare_and_swap(due.mapped().key, 0, due.mapped().value)) continue;
    schedule_write(due.key(), std::move(due.mapped()));
    return;
  }
}

}  // namespace concerto
