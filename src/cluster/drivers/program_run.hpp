// A training run of the program, which adds checkpoints, the audit log, monitoring and a report to `run_training`. It
// runs in one process, or as one worker of a job.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <ostream>

#include "cluster/metrics/membership_facts.hpp"
#include "cluster/metrics/replication_facts.hpp"
#include "cluster/metrics/snapshot_facts.hpp"
#include "comm/audit/audit_log.hpp"
#include "comm/job_environment.hpp"
#include "monitor/job_watch.hpp"
#include "run/run.hpp"

namespace concerto {

class RunSnapshots;

struct ProgramRun : Run {
  /// Says what a stop request leaves from now on.
  std::function<void(const char*)> leaves{};
  /// Gives the error with which a stop request ends work that does not notice it, or null once that work is over.
  std::function<void(const char*)> cuts_short{};
  /// Tells the launcher that this worker is saving the last epoch of a failed job.
  std::function<void()> announce_saving{};
  /// Writes the report and the HTML page. `confirm` throws if this process is no longer allowed to write.
  std::function<void(const std::function<void()>& confirm)> write_reports{};
  std::function<void()> print_summary{};
  monitor::JobWatch* watch = nullptr;  ///< The progress record for the HTML page and the metrics endpoint, or null.

  // The drivers fill in the other members for the report.
  double total_seconds = 0.0;
  std::optional<ReplicationFacts> replication{};
  std::optional<MembershipFacts> membership{};
  std::optional<SnapshotFacts> snapshots{};
  std::optional<AuditHead> audit{};

  /// Returns the manager of this process's checkpoints, or null if the run takes none.
  [[nodiscard]] std::unique_ptr<RunSnapshots> open_checkpoints(Rank rank, const AuditSink& audit_sink);
  [[nodiscard]] AuditEvent publication_event() const;
  /// Calls `write_reports`, and records in the checkpoint directory that the run has finished, unless it was stopped. A
  /// failure is only a warning, because the model has already been written or rejected.
  void report(const std::function<void()>& confirm);
};

/// These functions return the exit status.
[[nodiscard]] int train_in_one_process(ProgramRun& run);
[[nodiscard]] int train_as_worker(ProgramRun& run, const JobEnvironment& job);

}  // namespace concerto
