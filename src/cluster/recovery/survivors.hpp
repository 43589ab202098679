// Lets the survivors of a failed run agree on one writer for each file system, using nothing but that file system. They
// take turns through a lock beside the model, and each checks whether the run has already saved a model.
#pragma once

#include <chrono>
#include <filesystem>
#include <string>

#include "concerto/base/file.hpp"
#include "concerto/model/model.hpp"

#include "base/system/descriptor.hpp"

namespace concerto {

/// An exclusive lock on a file. The file exists only while a process holds the lock, or if one was killed while holding
/// it.
class SurvivorLock {
 public:
  /// Waits for the lock. Throws Error{kIo} if `limit` expires or the file cannot be created. If the file system has no
  /// locks, every caller succeeds.
  SurvivorLock(std::filesystem::path file, std::chrono::milliseconds limit);
  ~SurvivorLock();
  SurvivorLock(const SurvivorLock&) = delete;
  SurvivorLock& operator=(const SurvivorLock&) = delete;

 private:
  [[nodiscard]] bool try_lock_file();

  std::filesystem::path file_;
  Descriptor descriptor_;
};

/// Returns a value that changes whenever the model or version at `path` is written.
[[nodiscard]] FileIdentity identity_of_model(const std::filesystem::path& path);

}  // namespace concerto
