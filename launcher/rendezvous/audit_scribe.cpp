// See audit_scribe.hpp.
#include "rendezvous/audit_scribe.hpp"

#include <algorithm>
#include <iostream>
#include <sstream>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/comm/roles.hpp"
#include "concerto/comm/run_keys.hpp"

#include "monitor/log/events.hpp"

namespace concerto {
namespace {

/// The buffer is bounded because most jobs never configure an audit log.
constexpr std::size_t kMostWaitingEvents = 10'000;
constexpr std::string_view kFollowedKey = "audit/followed";

void warn_of_audit(LogLevel level, const std::string& line) {
  const bool is_marked = events::is_json() && level == LogLevel::kWarning;
  events::print(std::cerr, line, is_marked ? events::Level::kWarning : events::Level::kInfo);
}

std::string event_of_change(RosterChange change) {
  switch (change) {
    case RosterChange::kAdvanced:
      return "stage";
    case RosterChange::kDialed:
      return "level";
    case RosterChange::kLeased:
      return "owners";
    case RosterChange::kRolledBack:
      return "rollback";
    default:
      return std::string(to_string(change));
  }
}

/// Parses a reported event. The reporter's identity is taken from the key, which only that reporter may write.
std::optional<AuditEvent> reported_event(const std::string& job, const StoreEntry& entry) {
  const std::string_view name = std::string_view(entry.key).substr(run_keys::kAuditEvents.size());
  const std::optional<Identity> who = parse_name_in_keys(job, name.substr(0, name.rfind('/')));
  const std::size_t space = entry.value.find(' ');
  if (!who || space == std::string::npos) return std::nullopt;
  return AuditEvent{entry.value.substr(0, space), to_string(*who), entry.value.substr(space + 1)};
}

}  // namespace

void AuditScribe::add(const AuditEvent& event) {
  const std::scoped_lock lock(mutex_);
  if (log_) return log_->add(event);
  // Any client can cause "refused" events, so they may fill only half of the buffer.
  if (waiting_.size() < kMostWaitingEvents / (event.kind == "refused" ? 2 : 1)) return waiting_.push_back(event);
  ++dropped_;
}

void AuditScribe::add_once(Revision revision, const AuditEvent& event) {
  if (revision <= taken_) return;
  taken_ = revision;
  add(event);
}

void AuditScribe::open(const std::string& path, Store& store) {
  if (!path_.empty()) return;
  path_ = path;
  if (const auto before = store.get(kFollowedKey); before && before.value())
    std::istringstream(before.value()->value) >> followed_ >> taken_;
  try_to_open(store);
}

void AuditScribe::try_to_open(Store& store) {
  constexpr std::chrono::seconds kReopenAfter{5};
  try {
    const std::scoped_lock lock(mutex_);
    log_.emplace(path_, name_, "job " + job_, Log(warn_of_audit), AuditLog::Open::kContinue);
    for (const AuditEvent& event : std::exchange(waiting_, {})) log_->add(event);
    if (dropped_ > 0) {
      log_->add({"gap", name_, fmt::format("{} events were dropped before the log was opened", dropped_)});
    }
  } catch (const Error& error) {
    if (std::exchange(retry_at_, std::chrono::steady_clock::now() + kReopenAfter)) return;
    warn_of_audit(LogLevel::kWarning, fmt::format("the audit log is NOT being written: {}", error.what()));
    untold_failure_ = error.what();
    return tell_failure(store);
  }
  if (retry_at_) warn_of_audit(LogLevel::kInfo, "the audit log is being written again");
  untold_failure_ = "";
  tell_failure(store);
}

void AuditScribe::tell_failure(Store& store) {
  if (!untold_failure_) return;
  if (untold_failure_->empty() ? store.erase(run_keys::kAuditFailure).ok()
                               : store.put(run_keys::kAuditFailure, *untold_failure_).ok())
    untold_failure_.reset();
}

void AuditScribe::follow(const Roster& roster) {
  if (roster.epoch <= followed_ || path_.empty()) return;
  followed_ = roster.epoch;
  add({event_of_change(roster.change), "the ranks",
       fmt::format("membership view {}: {}", roster.epoch, describe(roster))});
}

void AuditScribe::collect(Store& store) {
  if (!log_ && retry_at_ && std::chrono::steady_clock::now() >= *retry_at_) try_to_open(store);
  tell_failure(store);
  if (!log_) return;
  auto listing = store.list(run_keys::kAuditEvents);
  std::vector<StoreEntry> entries = listing ? std::move(listing).value().entries : std::vector<StoreEntry>();
  std::ranges::sort(entries, {}, &StoreEntry::modified);
  for (const StoreEntry& entry : entries) {
    if (entry.modified <= collected_) continue;  // Already logged, but erasing it failed.
    collected_ = entry.modified;
    if (const auto event = reported_event(job_, entry)) log_->add(*event);
  }
  // Publish the head before erasing the events, so that a reporter who sees its event disappear finds a head that
  // covers it.
  if (const AuditHead head = log_->sync(); head.records != published_) {
    if (!store.put(run_keys::kAuditHead, encode_audit_head(head)) ||
        !store.put(kFollowedKey, fmt::format("{} {}", followed_, taken_))) {
      return;
    }
    published_ = head.records;
  }
  for (const StoreEntry& entry : entries) {
    if (!store.erase(entry.key)) return;
  }
}

}  // namespace concerto
