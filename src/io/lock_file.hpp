// A lock for short critical sections that works across threads and processes and leaves no file behind.
#pragma once

#include <chrono>
#include <filesystem>
#include <optional>

namespace concerto {

/// Holds an exclusive lock on the file at `path`. The constructor creates the file and blocks until the lock is free,
/// and the destructor removes the file. The lock is also released if its holder dies. If the file cannot be created or
/// the file system has no locks, the constructor returns without locking. So it does after `patience`, if that is
/// given.
class LockFile {
 public:
  explicit LockFile(std::filesystem::path path, std::optional<std::chrono::milliseconds> patience = std::nullopt);
  ~LockFile();
  LockFile(const LockFile&) = delete;
  LockFile& operator=(const LockFile&) = delete;

 private:
  std::filesystem::path path_;
  int descriptor_ = -1;
};

/// Waits up to `patience` for the flock on a file or directory to be released, and returns true if it is still held.
/// Returns false if the path cannot be opened. On a file system without locks, any existing path counts as locked.
[[nodiscard]] bool stays_locked(const std::filesystem::path& path, std::chrono::milliseconds patience);

}  // namespace concerto
