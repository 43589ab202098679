// Writes a job's audit log on the first launcher, which is its only writer while the job runs. The launcher reads no
// configuration, so rank 0 creates the file and publishes its path in the store. Events are buffered until then.
#pragma once

#include <chrono>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "cluster/membership/roster.hpp"
#include "comm/audit/audit_log.hpp"
#include "comm/store.hpp"

namespace concerto {

/// `add` may be called from any thread. All other methods must be called from one thread.
class AuditWriter {
 public:
  AuditWriter(std::string job, std::string name) : job_(std::move(job)), name_(std::move(name)) {}

  [[nodiscard]] const std::string& name() const noexcept { return name_; }
  [[nodiscard]] bool is_open() const noexcept { return log_.has_value(); }
  void add(const AuditEvent& event);
  /// Adds the event for the store write at `revision`, unless this launcher or its predecessor has already logged that
  /// revision.
  void add_once(Revision revision, const AuditEvent& event);

  /// Opens the log. Only the first call has an effect. Writes only to a file that already is an audit log, regardless
  /// of who supplied the path. A failure is reported to the store and to standard error, and `collect_events` retries.
  void open(const std::string& path, Store& store);
  /// Logs a membership view, unless this launcher or its predecessor has already logged it. Does nothing before `open`
  /// is called.
  void log_roster(const Roster& roster);
  /// Logs the events that workers and operators have reported, flushes the log to disk, and publishes its head in the
  /// store.
  void collect_events(Store& store);

 private:
  void try_to_open(Store& store);
  void report_failure(Store& store);

  std::string job_;
  std::string name_;
  std::string path_;
  /// A failure that is still to be written to the store. An empty string means that the failure is to be erased there.
  std::optional<std::string> unreported_failure_;
  std::optional<std::chrono::steady_clock::time_point> retry_at_;  ///< Set once opening has failed.
  Revision logged_revision_ = 0;                                   ///< The last revision that `add_once` has logged.
  std::uint32_t logged_roster_ = 0;                                ///< The number of the last logged membership view.
  std::uint64_t published_ = 0;
  Revision collected_ = 0;
  std::mutex mutex_;  // Held by `add`, and to change the members below.
  std::optional<AuditLog> log_;
  std::vector<AuditEvent> waiting_;
  std::uint64_t dropped_ = 0;
};

}  // namespace concerto
