// Handles Ctrl-C while the launcher's event loop is not running: before the loop, while the launcher looks for its job,
// and after it, while the launcher cleans up. Signals are blocked at these times, and a name server, a connection or
// the store can block the main thread for a long time.
#pragma once

#include <chrono>
#include <string>
#include <thread>

#include "base/system/descriptor.hpp"

namespace concerto {

/// Returns true if SIGTERM has arrived and has not been consumed yet.
[[nodiscard]] bool is_sigterm_pending() noexcept;

class StopWatcher {
 public:
  struct ExitOptions {
    int status = 0;
    std::string line;                      ///< Printed to standard error. Includes its newline, and may be empty.
    std::chrono::milliseconds delay{500};  ///< The time that the main thread gets to exit cleanly.
    bool is_already_requested = false;
    bool fails_on_sigterm = false;  ///< If true, the exit status after SIGTERM is 143 instead of `status`.
  };
  /// Exits the process, without running destructors, `ending.delay` after a stop. A stop is SIGINT, SIGTERM, SIGHUP, or
  /// a hang-up of `guard`, the pipe from the parent process (see `run_guarded`). With `ending.is_already_requested`,
  /// the delay begins at once. The signal is not consumed, so other code can still read it. The signals must be
  /// blocked, as `run_guarded` leaves them.
  StopWatcher(const Descriptor& guard, ExitOptions ending);
  ~StopWatcher() { stop_watching(); }

  /// Waits up to `limit` for SIGINT, SIGTERM, SIGHUP or a hang-up of the pipe from the parent process. Returns true if
  /// one of them occurred.
  [[nodiscard]] bool is_stopped_within(std::chrono::milliseconds limit) const;
  /// Stops watching, so that this object no longer exits the process.
  void stop_watching() noexcept;

 private:
  void watch(const ExitOptions& ending) const;

  int guard_;
  Descriptor signals_;
  Descriptor dismissed_;
  std::thread thread_;
};

}  // namespace concerto
