// See audit_writer.hpp.
#include "rendezvous/audit_writer.hpp"

#include <algorithm>
#include <iostream>
#include <sstream>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "comm/roles.hpp"
#include "comm/run_keys.hpp"
#include "monitor/log/events.hpp"

namespace concerto {
namespace {

/// The buffer is bounded because most jobs never configure an audit log.
constexpr std::size_t kMaxBufferedEvents = 10'000;
constexpr std::string_view kAuditProgressKey = "audit/followed";

void print_audit_message(LogLevel level, const std::string& line) {
  const bool is_marked = events::is_json() && level == LogLevel::kWarning;
  events::print(std::cerr, line, is_marked ? events::Level::kWarning : events::Level::kInfo);
}

std::string audit_event_kind(RosterChange change) {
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
std::optional<AuditEvent> parse_reported_event(const std::string& job, const StoreEntry& entry) {
  const std::string_view name = std::string_view(entry.key).substr(run_keys::kAuditEvents.size());
  const std::optional<Identity> who = parse_name_in_keys(job, name.substr(0, name.rfind('/')));
  const std::size_t space = entry.value.find(' ');
  if (!who || space == std::string::npos) return std::nullopt;
  return AuditEvent{entry.value.substr(0, space), to_string(*who), entry.value.substr(space + 1)};
}

}  // namespace

void AuditWriter::add(const AuditEvent& event) {
  const std::scoped_lock lock(mutex_);
  if (log_) return log_->add(event);
  // Any client can cause "refused" events, so they may fill only half of the buffer.
  if (waiting_.size() < kMaxBufferedEvents / (event.kind == "refused" ? 2 : 1)) return waiting_.push_back(event);
  ++dropped_;
}

void AuditWriter::add_once(Revision revision, const AuditEvent& event) {
  if (revision <= logged_revision_) return;
  logged_revision_ = revision;
  add(event);
}

void AuditWriter::open(const std::string& path, Store& store) {
  if (!path_.empty()) return;
  path_ = path;
  if (const auto before = store.get(kAuditProgressKey); before && before.value())
    std::istringstream(before.value()->value) >> logged_roster_ >> logged_revision_;
  try_to_open(store);
}

void AuditWriter::try_to_open(Store& store) {
  constexpr std::chrono::seconds kReopenAfter{5};
  try {
    const std::scoped_lock lock(mutex_);
    log_.emplace(path_, name_, "job " + job_, Log(print_audit_message), AuditLog::Open::kContinue);
    for (const AuditEvent& event : std::exchange(waiting_, {})) log_->add(event);
    if (dropped_ > 0) {
      log_->add({"gap", name_, fmt::format("{} events were dropped before the log was opened", dropped_)});
    }
  } catch (const Error& error) {
    if (std::exchange(retry_at_, std::chrono::steady_clock::now() + kReopenAfter)) return;
    print_audit_message(LogLevel::kWarning, fmt::format("the audit log is NOT being written: {}", error.what()));
    unreported_failure_ = error.what();
    return report_failure(store);
  }
  if (retry_at_) print_audit_message(LogLevel::kInfo, "the audit log is being written again");
  unreported_failure_ = "";
  report_failure(store);
}

void AuditWriter::report_failure(Store& store) {
  if (!unreported_failure_) return;
  if (unreported_failure_->empty() ? store.erase(run_keys::kAuditFailure).ok()
                                   : store.put(run_keys::kAuditFailure, *unreported_failure_).ok())
    unreported_failure_.reset();
}

void AuditWriter::log_roster(const Roster& roster) {
  if (roster.epoch <= logged_roster_ || path_.empty()) return;
  logged_roster_ = roster.epoch;
  add({audit_event_kind(roster.change), "the ranks",
       fmt::format("membership view {}: {}", roster.epoch, describe(roster))});
}

void AuditWriter::collect_events(Store& store) {
  if (!log_ && retry_at_ && std::chrono::steady_clock::now() >= *retry_at_) try_to_open(store);
  report_failure(store);
  if (!log_) return;
  auto listing = store.list(run_keys::kAuditEvents);
  std::vector<StoreEntry> entries = listing ? std::move(listing).value().entries : std::vector<StoreEntry>();
  std::ranges::sort(entries, {}, &StoreEntry::modified);
  for (const StoreEntry& entry : entries) {
    if (entry.modified <= collected_) continue;  // Already logged, but erasing it failed.
    collected_ = entry.modified;
    if (const auto event = parse_reported_event(job_, entry)) log_->add(*event);
  }
  // Publish the log's head (its newest record) before erasing the events. A reporter that sees its event disappear then
  // finds a head that includes the event.
  if (const AuditHead head = log_->sync(); head.records != published_) {
    if (!store.put(run_keys::kAuditHead, encode_audit_head(head)) ||
        !store.put(kAuditProgressKey, fmt::format("{} {}", logged_roster_, logged_revision_))) {
      return;
    }
    published_ = head.records;
  }
  for (const StoreEntry& entry : entries) {
    if (!store.erase(entry.key)) return;
  }
}

}  // namespace concerto
