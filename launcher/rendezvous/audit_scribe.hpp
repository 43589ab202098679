// The first launcher's part in a job's audit log: it alone writes it. The launcher reads no configuration, so rank 0
// begins the file and names it in the store; until then events wait here.
#pragma once

#include <chrono>
#include <cstdint>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "concerto/comm/audit_log.hpp"
#include "concerto/comm/store.hpp"
#include "concerto/node/roster.hpp"

namespace concerto {

/// add() is for any thread, the rest for one.
class AuditScribe {
 public:
  AuditScribe(std::string job, std::string name) : job_(std::move(job)), name_(std::move(name)) {}

  [[nodiscard]] const std::string& name() const noexcept { return name_; }
  [[nodiscard]] bool is_open() const noexcept { return log_.has_value(); }
  void add(const AuditEvent& event);
  /// Of a key of the store, unless the launcher before it has logged that revision.
  void add_once(Revision revision, const AuditEvent& event);

  /// Once; later calls do nothing. Only a file that is an audit log already is written to, whoever names it. A failure
  /// is told to the store and to standard error, and collect() tries again.
  void open(const std::string& path, Store& store);
  /// Rosters that it, or the launcher before it, has logged are passed over.
  void follow(const Roster& roster);
  /// Logs what ranks and operators have reported, makes all durable, and puts the head into the store.
  void collect(Store& store);

 private:
  void try_to_open(Store& store);
  void tell_failure(Store& store);

  std::string job_;
  std::string name_;
  std::string path_;
  std::optional<std::string> untold_failure_;  ///< until the store has it; empty: there is no failure any more
  std::optional<std::chrono::steady_clock::time_point> retry_at_;  ///< once opening has failed
  Revision taken_ = 0;                                             ///< by add_once
  std::uint32_t followed_ = 0;                                     ///< the last roster that is logged
  std::uint64_t published_ = 0;
  Revision collected_ = 0;
  std::mutex mutex_;  // held to change what follows, and by add()
  std::optional<AuditLog> log_;
  std::vector<AuditEvent> waiting_;
  std::uint64_t dropped_ = 0;
};

}  // namespace concerto
