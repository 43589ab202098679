// A lock for short critical sections that works across threads and processes and leaves no file behind.
#pragma once

#include <filesystem>

namespace concerto {

/// Holds an exclusive lock on the file at `path`. The constructor creates the file and blocks until the lock is free,
/// and the destructor removes the file. The lock is also released if its holder dies. If the file cannot be created or
/// the file system has no locks, the constructor returns without locking.
class LockFile {
 public:
  explicit LockFile(std::filesystem::path path);
  ~LockFile();
  LockFile(const LockFile&) = delete;
  LockFile& operator=(const LockFile&) = delete;

 private:
  std::filesystem::path path_;
  int descriptor_ = -1;
};

}  // namespace concerto
