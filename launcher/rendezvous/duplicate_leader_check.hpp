// Detects that two launchers were both started as launcher 0. On different machines, both can listen on the port, and
// each would wait for the other forever. The rendezvous address leads to only one of them. The other one detects the
// problem, because it finds a certificate authority other than its own at that address.
#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

namespace concerto {

/// Returns a one-line error with a remedy if a launcher 0 answers at `rendezvous` and its authority's fingerprint
/// differs from `own_fingerprint`. Blocks for the name lookup plus at most `limit`.
[[nodiscard]] std::optional<std::string> find_duplicate_leader(const std::string& rendezvous,
                                                               const std::string& own_fingerprint,
                                                               std::chrono::milliseconds limit);

/// Calls `find_duplicate_leader` periodically on its own thread.
class DuplicateLeaderCheck {
 public:
  /// `found` is called at most once, and never after `stop`.
  DuplicateLeaderCheck(std::string rendezvous, std::string own_fingerprint, std::chrono::milliseconds every,
                       std::function<void(const std::string&)> found);
  /// Waits for a check that is in progress.
  ~DuplicateLeaderCheck() { stop(); }
  /// Ends the checks, without waiting for one that is in progress.
  void stop();

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  bool is_stopped_ = false;
  std::jthread thread_;
};

}  // namespace concerto
