// How a rank's events get into the job's audit log, which the first launcher writes: through the store.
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

#include "concerto/comm/audit_log.hpp"
#include "concerto/comm/identity.hpp"
#include "concerto/comm/store.hpp"

namespace concerto {

/// Rank 0's, before it meets the others: begins the file, names it to the launcher, and waits until that one writes it.
/// The errors of AuditLog; Error{kIo} where no launcher does within `limit`.
void begin_audit_log(Store& store, const std::string& path, const std::string& job, std::chrono::milliseconds limit);

/// The key and value by which `who` reports an event; `name` tells it from their others.
[[nodiscard]] StoreEntry reported_entry(const Identity& who, const std::string& name, const AuditEvent& event);

/// Nothing where the job keeps no log, its launcher cannot write it, or the store does not answer.
[[nodiscard]] std::optional<AuditHead> audit_head_in(Store& store);

/// Thread-safe. One thread of its own.
class AuditTrail {
 public:
  /// `store` outlives this.
  AuditTrail(Store& store, Identity self);
  /// Never waits. Who it is by is this rank, whatever `event` says.
  void add(const AuditEvent& event);
  /// A head that has all that was added, if the launcher logs it within some seconds; else the newest.
  [[nodiscard]] std::optional<AuditHead> settled_head();

 private:
  void send(const std::stop_token& stop);

  Store& store_;
  Identity self_;
  std::mutex mutex_;
  std::condition_variable_any changed_;
  std::deque<StoreEntry> unsent_;
  std::uint64_t added_ = 0;
  std::uint64_t surplus_ = 0;  ///< refusals that found the queue full
  std::string last_key_;
  std::jthread thread_;
};

}  // namespace concerto
