// Reports audit events through the store (see audit_trail.hpp). Each event is a key, which the launcher erases once it
// has logged the event.
#include "cluster/rendezvous/audit_trail.hpp"

#include <filesystem>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "comm/patient_calls.hpp"
#include "comm/roles.hpp"
#include "comm/run_keys.hpp"

namespace concerto {
namespace {

/// Outsiders can cause "refused" events, so these are limited to keep them from flooding the store.
constexpr std::size_t kMostUnsentRefusals = 256;
constexpr std::chrono::milliseconds kBetweenReports{10};
constexpr std::chrono::seconds kAuditFlushTimeout{5};

}  // namespace

void begin_audit_log(Store& store, const std::string& path, const std::string& job, std::chrono::milliseconds limit) {
  const auto fail = [](const std::string& why) { return Error(ErrorCode::kIo, why, "security.audit_log"); };
  const std::string place = std::filesystem::absolute(path).string();
  (void)AuditLog(place, "rank 0", fmt::format("preparing the audit log of job {}", job), {});
  const auto deadline = std::chrono::steady_clock::now() + limit;
  const Result<std::string> named = write_once(store, std::string(run_keys::kAuditLog), place, deadline);
  if (!named) throw fail(named.failure().message);
  if (named.value() != place) throw fail("the job already uses a different audit log: " + named.value());
  std::string problem =
      "no launcher has started writing the audit log; it is written by concerto-launch on the machine of rank 0";
  (void)follow_until(store, "audit/", deadline, [&](const StoreEntry& entry) {
    if (entry.key == run_keys::kAuditHead) problem.clear();
    if (entry.key == run_keys::kAuditFailure) problem = "the launcher cannot write the audit log: " + entry.value;
    return entry.key == run_keys::kAuditHead || entry.key == run_keys::kAuditFailure;
  });
  if (!problem.empty()) throw fail(problem);
}

StoreEntry make_audit_entry(const Identity& who, const std::string& name, const AuditEvent& event) {
  return {fmt::format("{}{}/{}", run_keys::kAuditEvents, name_in_keys(who), name), event.kind + ' ' + event.what};
}

std::optional<AuditHead> read_audit_head(Store& store) {
  if (const auto failure = store.get(run_keys::kAuditFailure); failure && failure.value()) return std::nullopt;
  const auto found = store.get(run_keys::kAuditHead);
  return found && found.value() ? parse_audit_head(found.value()->value) : std::nullopt;
}

AuditTrail::AuditTrail(Store& store, Identity self)
    : store_(store), self_(std::move(self)), thread_([this](const std::stop_token& stop) { run_send_loop(stop); }) {}

void AuditTrail::add(const AuditEvent& event) {
  const std::scoped_lock lock(mutex_);
  if (event.kind == "refused" && unsent_.size() >= kMostUnsentRefusals) {
    ++dropped_refusals_;
    return;
  }
  last_key_ = unsent_.emplace_back(make_audit_entry(self_, std::to_string(++added_), event)).key;
  changed_.notify_all();
}

void AuditTrail::run_send_loop(const std::stop_token& stop) {
  std::unique_lock lock(mutex_);
  while (changed_.wait(lock, stop, [this] { return !unsent_.empty(); })) {
    const StoreEntry next = unsent_.front();
    lock.unlock();
    const auto put = store_.put(next.key, next.value);
    lock.lock();
    if (!put && stop.stop_requested()) return;
    if (put || !may_pass(put.failure())) unsent_.pop_front();
    if (unsent_.empty() && dropped_refusals_ > 0) {
      const AuditEvent rest{
          "refused", "",
          fmt::format("{} more not logged individually (rate limit exceeded)", std::exchange(dropped_refusals_, 0))};
      unsent_.push_back(make_audit_entry(self_, std::to_string(++added_), rest));
    }
    changed_.notify_all();
    changed_.wait_for(lock, stop, kBetweenReports, [] { return false; });
  }
}

std::optional<AuditHead> AuditTrail::flush_and_read_head() {
  const auto deadline = std::chrono::steady_clock::now() + kAuditFlushTimeout;
  std::unique_lock lock(mutex_);
  changed_.wait_until(lock, deadline, [this] { return unsent_.empty(); });
  const std::string key = last_key_;
  lock.unlock();
  while (!key.empty() && std::chrono::steady_clock::now() < deadline) {
    if (const auto found = store_.get(key); !found || !found.value()) break;
    std::this_thread::sleep_for(2 * kBetweenReports);
  }
  return read_audit_head(store_);
}

}  // namespace concerto
