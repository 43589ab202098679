// Lets the survivors of a failed run agree on one writer for each file system, using nothing but that file system. They
// take turns through a lock beside the model, and each checks whether the run has already saved a model.
#pragma once

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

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

/// Shows a worker that has lost the store whether its run continues without it. Each member holds a shared lock on one
/// byte of the folder that contains the model, so no file is created. The run's identifier (`mark`) selects the byte.
/// On network file systems, locks on folders are visible only within one machine.
class RunPresence {
 public:
  /// Takes the shared lock. If the folder cannot be opened or locked, no other worker is detected.
  RunPresence(const std::filesystem::path& folder, const std::string& mark);

  /// Releases the lock, because the run is over for this worker.
  void withdraw() const;
  /// Waits up to `limit` for all other workers to withdraw or die. Returns false if some have not.
  [[nodiscard]] bool await_absence(std::chrono::milliseconds limit) const;

 private:
  Descriptor descriptor_;
  std::int64_t byte_;
};

/// Records in the model's manifest that the run with the identifier `mark` has failed.
void mark_as_salvaged(Model& model, const std::string& mark);

/// The locations where a run may save a model, and the models that were there when the run began.
class ModelLocations {
 public:
  explicit ModelLocations(std::vector<std::filesystem::path> places);
  /// Returns a model or model version that has appeared since construction and was salvaged by the run `mark`. If
  /// `mark` is empty, it looks for a new model that was not salvaged.
  [[nodiscard]] std::optional<std::filesystem::path> find_new_model(const std::string& mark) const;

 private:
  [[nodiscard]] std::vector<std::filesystem::path> models() const;

  std::vector<std::filesystem::path> places_;
  std::vector<FileIdentity> before_;  ///< The identities of the manifests that existed at construction.
};

}  // namespace concerto
