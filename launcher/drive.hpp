// Drives a supervisor with real processes: performs its effects and tells it what happens, in one thread that waits in
// poll. What to do is the supervisor's business; here is only how.
#pragma once

#include <filesystem>
#include <functional>
#include <map>

#include "base/system/descriptor.hpp"
#include "process/process_posix.hpp"
#include "rendezvous/job_services.hpp"
#include "supervise/recovery.hpp"
#include "supervise/supervisor.hpp"

namespace concerto {

struct DriveOptions {
  SupervisorOptions supervisor;
  RecoveryOptions recovery;
  /// What to start for a rank; the credentials of its grant are filled in.
  std::function<ProcessSpec(Rank, const RankGrant&)> process_of;
  /// The same for a life that joins the run.
  std::function<ProcessSpec(const StartIncarnation&, const RankGrant&)> joining_process_of;
  /// Called when all launchers before this one are gone. Must not wait.
  std::function<void()> on_inheritance = [] {};
  std::filesystem::path log_folder;  ///< empty: no files
  std::uint64_t log_bytes = 0;       ///< of one file; 0: any
};

/// Runs the job to its end and returns the exit status; lines of ranks go to standard output and error, each behind
/// "[rank R] ". `guard` hangs up when the guarding process is gone. Signals as run_guarded() leaves them. Error{kIo}
/// where a log file cannot be written.
[[nodiscard]] int drive(const DriveOptions& options, JobServices& services, const Descriptor& guard);

}  // namespace concerto
