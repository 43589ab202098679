// Sends a worker's events through the store to the job's audit log, which the first launcher writes.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <mutex>
#include <optional>
#include <stop_token>
#include <string>
#include <thread>

#include "comm/audit/audit_log.hpp"
#include "comm/identity.hpp"
#include "comm/store.hpp"

namespace concerto {

/// Starts the audit log file, tells the launcher its path, and waits until the launcher is writing it. Rank 0 calls
/// this before the rendezvous. Throws the errors of `AuditLog`, and Error{kIo} if no launcher starts writing within
/// `limit`.
void begin_audit_log(Store& store, const std::string& path, const std::string& job, std::chrono::milliseconds limit);

/// Returns the store entry by which `who` reports an event. `name` must be unique among the events of `who`.
[[nodiscard]] StoreEntry make_audit_entry(const Identity& who, const std::string& name, const AuditEvent& event);

/// Returns the head of the audit log. Returns nullopt if the job keeps no log, the launcher cannot write it, or the
/// store does not answer.
[[nodiscard]] std::optional<AuditHead> read_audit_head(Store& store);

/// Queues events and sends them from a background thread. This class is thread-safe.
class AuditTrail {
 public:
  /// `store` must outlive this object.
  AuditTrail(Store& store, Identity self);
  /// Queues an event without blocking. The event is attributed to this worker, whichever author `event` names.
  void add(const AuditEvent& event);
  /// Waits up to 5 seconds for the launcher to log all added events, and then returns `read_audit_head()`.
  [[nodiscard]] std::optional<AuditHead> flush_and_read_head();

 private:
  void run_send_loop(const std::stop_token& stop);

  Store& store_;
  Identity self_;
  std::mutex mutex_;
  std::condition_variable_any changed_;
  std::deque<StoreEntry> unsent_;
  std::uint64_t added_ = 0;
  /// The number of "refused" events that were dropped because the queue was full.
  std::uint64_t dropped_refusals_ = 0;
  std::string last_key_;
  std::jthread thread_;
};

}  // namespace concerto
