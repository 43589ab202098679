// The access control thread of launcher 0, or of the launcher that takes over its duties. It watches the run's keys and
// records changes in the audit log. With the built-in store, it also revokes workers that are no longer members, and
// certificates that have expired.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>
#include <vector>

#include "comm/store.hpp"
#include "comm/trust.hpp"
#include "rendezvous/audit_writer.hpp"

namespace concerto {

class AccessMonitor {
 public:
  /// The time that a departing worker gets to finish its last store calls.
  static constexpr std::chrono::seconds kRankIsRevokedAfter{2};

  /// `name` identifies this launcher in the audit log.
  AccessMonitor(const std::string& job, const std::string& name, bool revokes)
      : job_(job), revokes_(revokes), audit_writer_(job, name) {}

  /// Starts watching for changes after `job_revision`. `store` must stay alive until `stop` is called.
  void start(Store& store, Revision job_revision);
  /// Stops the thread. If there is an audit log, the thread first reads the store one last time.
  void stop();

  // Adds an event to the audit log. May be called from any thread at any time.
  void audit(const AuditEvent& event) { audit_writer_.add(event); }
  /// Records a granted certificate in the store, and revokes it at `until`. The revocation is needed because
  /// certificates are checked only during a handshake.
  void record_grant(const Identity& identity, WallTime until);
  [[nodiscard]] bool has_revoked_a_launcher() const noexcept { return has_revoked_a_launcher_; }

 private:
  struct ScheduledWrite {
    std::string key;
    std::string value;
  };
  void run(Store& store, Revision after, const std::stop_token& stop);
  void handle_events(Store& store, std::vector<StoreEvent> events);
  void handle_roster(const Roster& roster);
  void perform_due_writes(Store& store);
  void schedule_write(WallTime time, ScheduledWrite due);

  std::string job_;
  bool revokes_;
  AuditWriter audit_writer_;
  Revision handled_revision_ = 0;
  std::atomic<bool> has_revoked_a_launcher_{false};
  std::mutex mutex_;
  std::multimap<WallTime, ScheduledWrite> due_;
  std::jthread thread_;
};

}  // namespace concerto
