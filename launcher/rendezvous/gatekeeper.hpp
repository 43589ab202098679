// The first launcher's access control thread. It watches the run's keys and records changes in the audit log. With the
// built-in store, it also revokes workers that are no longer members, and certificates that have expired.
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

#include "concerto/comm/store.hpp"
#include "concerto/comm/trust.hpp"

#include "rendezvous/audit_scribe.hpp"

namespace concerto {

class Gatekeeper {
 public:
  /// The time that a departing worker gets to finish its last store calls.
  static constexpr std::chrono::seconds kRankIsRevokedAfter{2};

  /// `name` identifies this launcher in the audit log.
  Gatekeeper(const std::string& job, const std::string& name, bool revokes)
      : job_(job), revokes_(revokes), scribe_(job, name) {}

  /// Starts watching for changes after `job_revision`. `store` must stay alive until `stop` is called.
  void start(Store& store, Revision job_revision);
  /// Stops the thread. If there is an audit log, the thread first reads the store one last time.
  void stop();

  // Adds an event to the audit log. May be called from any thread at any time.
  void audit(const AuditEvent& event) { scribe_.add(event); }
  /// Records a granted certificate in the store, and revokes it at `until`. The revocation is needed because
  /// certificates are checked only during a handshake.
  void granted(const Identity& identity, WallTime until);
  [[nodiscard]] bool has_revoked_a_launcher() const noexcept { return has_revoked_a_launcher_; }

 private:
  struct DueKey {
    std::string key;
    std::string value;
  };
  void run(Store& store, Revision after, const std::stop_token& stop);
  void take(Store& store, std::vector<StoreEvent> events);
  void take_roster(const Roster& roster);
  void write_due(Store& store);
  void write_at(WallTime time, DueKey due);

  std::string job_;
  bool revokes_;
  AuditScribe scribe_;
  Revision taken_ = 0;
  std::atomic<bool> has_revoked_a_launcher_{false};
  std::mutex mutex_;
  std::multimap<WallTime, DueKey> due_;
  std::jthread thread_;
};

}  // namespace concerto
