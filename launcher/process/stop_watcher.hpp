// Ctrl-C while the launcher's loop does not run: before it, when the job is looked for, and after it, when last words
// are written. Signals are blocked, and a name server, a connection or a store may keep the main thread for long.
#pragma once

#include <chrono>
#include <string>
#include <thread>

#include "process/descriptor.hpp"

namespace concerto {

/// Whether SIGTERM has come, and nobody has read it yet.
[[nodiscard]] bool is_sigterm_pending() noexcept;

class StopWatcher {
 public:
  struct Ending {
    int status = 0;
    std::string line;                      ///< for standard error, with its newline; may be empty
    std::chrono::milliseconds delay{500};  ///< what the main thread is given to end in order
    bool is_wished_already = false;
    bool fails_on_sigterm = false;  ///< whether the status after SIGTERM is 143 instead
  };
  /// Ends the process, without destructors, `ending.delay` after SIGINT, SIGTERM or SIGHUP has come or `guard` has hung
  /// up. It takes no signal away from whoever reads them later. Signals as run_guarded() leaves them.
  StopWatcher(const Descriptor& guard, Ending ending);
  ~StopWatcher() { dismiss(); }
  StopWatcher(const StopWatcher&) = delete;
  StopWatcher& operator=(const StopWatcher&) = delete;

  /// Waits up to `limit` for the same wish, and returns whether it has come.
  [[nodiscard]] bool is_stopped_within(std::chrono::milliseconds limit) const;
  /// From now on it ends nothing.
  void dismiss() noexcept;

 private:
  void watch(const Ending& ending) const;

  int guard_;
  Descriptor signals_;
  Descriptor dismissed_;
  std::thread thread_;
};

}  // namespace concerto
