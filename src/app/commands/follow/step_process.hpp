// The child processes and the file lock of `train --follow`.
#pragma once

#include <filesystem>
#include <stop_token>
#include <string>
#include <vector>

#include "base/system/descriptor.hpp"

namespace concerto {

/// Runs a command and returns its exit status, or 128 plus the number of the signal that ended it. The command is
/// killed if `stop` is requested or the calling thread exits. Throws Error{kIo} if it cannot be started.
[[nodiscard]] int run_step_process(std::vector<std::string> command, const std::stop_token& stop);

/// An exclusive file lock that is held until the object is destroyed or the process exits.
class FollowLock {
 public:
  /// Creates the lock file and its directory, without locking it. Throws Error{kIo} on failure.
  explicit FollowLock(const std::filesystem::path& file);

  /// Tries to take the lock without blocking. Always succeeds on a file system that does not support locks.
  [[nodiscard]] bool try_lock() const;

 private:
  Descriptor descriptor_;
};

}  // namespace concerto
