// Finds out that two launchers were both told to be the first: on two machines each can listen at the port, and would
// wait for the other in vain. The one to which the rendezvous does not lead sees another authority there.
#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

namespace concerto {

/// One line with the remedy, if a first launcher answers at `rendezvous` whose authority has not `own_fingerprint`.
/// Blocks for the look-up of the name, and at most `limit` more.
[[nodiscard]] std::optional<std::string> other_first_launcher(const std::string& rendezvous,
                                                              const std::string& own_fingerprint,
                                                              std::chrono::milliseconds limit);

/// Asks that again and again, on a thread of its own.
class Lookout {
 public:
  /// `found` is called at most once, and not after stop().
  Lookout(std::string rendezvous, std::string own_fingerprint, std::chrono::milliseconds every,
          std::function<void(const std::string&)> found);
  /// Waits for a look that is under way.
  ~Lookout();
  Lookout(const Lookout&) = delete;
  Lookout& operator=(const Lookout&) = delete;
  /// Never waits.
  void stop();

 private:
  std::mutex mutex_;
  std::condition_variable changed_;
  bool is_stopped_ = false;
  std::thread thread_;
};

}  // namespace concerto
