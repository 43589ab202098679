// The thread runs one watch on the store, and performs the scheduled writes between its results.
#include "rendezvous/gatekeeper.hpp"

#include <algorithm>
#include <condition_variable>
#include <utility>

#include <fmt/format.h>

#include "concerto/comm/roles.hpp"
#include "concerto/comm/run_keys.hpp"

namespace concerto {
namespace {

constexpr std::chrono::milliseconds kGateStep{200};

void rest_at_gate(const std::stop_token& stop) {
  std::mutex mutex;
  std::unique_lock lock(mutex);
  std::condition_variable_any().wait_for(lock, stop, kGateStep, [] { return false; });
}

}  // namespace

void Gatekeeper::start(Store& store, Revision job_revision) {
  thread_ = std::jthread([this, &store, job_revision](const std::stop_token& stop) { run(store, job_revision, stop); });
}

void Gatekeeper::stop() {
  thread_ = {};
}

void Gatekeeper::granted(const Identity& identity, WallTime until) {
  const auto seconds = std::chrono::duration_cast<std::chrono::seconds>(until.time_since_epoch()).count();
  write_at({}, {std::string(run_keys::kGranted) + name_in_keys(identity), std::to_string(seconds)});
  write_at(until, {revocation_key(identity), "its certificate has expired"});
}

void Gatekeeper::write_at(WallTime time, DueKey due) {
  const std::scoped_lock lock(mutex_);
  due_.emplace(time, std::move(due));
}

void Gatekeeper::run(Store& store, Revision after, const std::stop_token& stop) {
  auto watch = store.watch(run_keys::kAll, after);
  for (; !watch && !stop.stop_requested(); rest_at_gate(stop)) watch = store.watch(run_keys::kAll, after);
  if (!watch) return;
  const std::stop_callback interrupt(stop, [&watch] { watch.value()->interrupt(); });
  while (!stop.stop_requested()) {
    auto batch = watch.value()->next(kGateStep);
    if (!batch) {
      rest_at_gate(stop);
      continue;
    }
    take(store, std::move(batch).value().events);
    write_due(store);
    scribe_.collect(store);
  }
  if (!scribe_.is_open()) return;
  const auto last = store.list(run_keys::kAll);
  if (!last) return;
  std::vector<StoreEvent> events;
  for (const StoreEntry& entry : last.value().entries) events.push_back({.entry = entry});
  take(store, std::move(events));
  scribe_.collect(store);
}

void Gatekeeper::take(Store& store, std::vector<StoreEvent> events) {
  std::ranges::stable_sort(events, {}, [](const StoreEvent& event) { return event.entry.modified; });
  for (const auto& [is_deletion, entry] : events) {
    if (is_deletion || entry.modified <= taken_) continue;
    taken_ = entry.modified;
    if (entry.key == run_keys::kAuditLog) {
      scribe_.open(entry.value, store);
    } else if (entry.key == run_keys::kFailure) {
      scribe_.add({"failed", scribe_.name(), entry.value});
    } else if (entry.key.starts_with(run_keys::kRosters)) {
      if (const auto roster = parse_roster(entry.value)) take_roster(*roster);
    } else if (entry.key.starts_with(run_keys::kRevoked)) {
      const auto who = parse_name_in_keys(job_, std::string_view(entry.key).substr(run_keys::kRevoked.size()));
      if (!who || !can_be_revoked(*who)) continue;
      if (who->role == Role::kLauncher) has_revoked_a_launcher_ = true;
      scribe_.add_once(entry.modified,
                       {"revoked", scribe_.name(), fmt::format("{}: {}", to_string(*who), entry.value)});
    }
  }
}

void Gatekeeper::take_roster(const Roster& roster) {
  scribe_.follow(roster);
  if (!revokes_ || (roster.change != RosterChange::kLost && roster.change != RosterChange::kLeft)) return;
  const Identity gone{job_, Role::kRank, roster.subject.rank, roster.subject.incarnation};
  write_at(std::chrono::system_clock::now() + kRankIsRevokedAfter,
           {revocation_key(gone), fmt::format("incarnation {} is no longer a member", gone.incarnation)});
}

void Gatekeeper::write_due(Store& store) {
  for (;;) {
    std::unique_lock lock(mutex_);
    if (due_.empty() || due_.begin()->first > std::chrono::system_clock::now()) return;
    auto due = due_.extract(due_.begin());
    lock.unlock();
    if (store.compare_and_swap(due.mapped().key, 0, due.mapped().value)) continue;
    write_at(due.key(), std::move(due.mapped()));
    return;
  }
}

}  // namespace concerto
