// What a follower needs of the operating system.
#pragma once

#include <filesystem>
#include <stop_token>
#include <string>
#include <vector>

namespace concerto {

/// Runs a command, and returns its exit status, or 128 plus the signal that ended it. It is killed on `stop`, and with
/// the calling thread. Throws Error{kIo} if it cannot be started.
[[nodiscard]] int run_step_process(std::vector<std::string> command, const std::stop_token& stop);

/// A lock that its holder keeps until it ends.
class FollowLock {
 public:
  /// Creates the file and its directory. Throws Error{kIo}.
  explicit FollowLock(const std::filesystem::path& file);
  ~FollowLock();
  FollowLock(const FollowLock&) = delete;
  FollowLock& operator=(const FollowLock&) = delete;

  /// It always succeeds on a file system without locks.
  [[nodiscard]] bool try_lock() const;

 private:
  int descriptor_ = -1;
};

}  // namespace concerto
