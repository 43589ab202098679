// Taking turns at a short piece of work, among threads and processes, without leaving a file behind.
#pragma once

#include <filesystem>

namespace concerto {

/// Waits until no other holds the file at `path`, which is there only while it is held. The death of a holder frees it.
/// Where the file cannot be made, or the file system has no locks, nobody waits.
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
