// The first launcher's thread for who is let in and who no longer is: it follows the run's keys for the audit log, and
// where the store is its own, revokes ranks that are out and certificates whose time is over.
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
  /// A rank that leaves has so long for its last words.
  static constexpr std::chrono::seconds kRankIsRevokedAfter{2};

  /// `name`: this launcher's, in the log.
  Gatekeeper(const std::string& job, const std::string& name, bool revokes)
      : job_(job), revokes_(revokes), scribe_(job, name) {}

  /// Follows what comes after `job_revision`, until stop(); `store` lives so long.
  void start(Store& store, Revision job_revision);
  /// Where there is a log, after a last look at the store.
  void stop();

  // From any thread, at any time.
  void audit(const AuditEvent& event) { scribe_.add(event); }
  /// Lists it in the store, and revokes it then: a handshake is the only time that a certificate is looked at.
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
