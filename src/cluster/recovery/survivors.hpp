// How the survivors of a failed run agree on one writer for each file system, with nothing but that file system: they
// take turns by a lock beside the model, and each looks whether the run has left a model already.
#pragma once

#include <chrono>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <vector>

#include "concerto/base/file.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

/// A lock on a file that is there only while somebody holds it, or was killed holding it.
class SurvivorsTurn {
 public:
  /// Waits for it. Error{kIo} when `limit` is over, or the file cannot be made. Where the file system has no locks,
  /// everybody gets it.
  SurvivorsTurn(std::filesystem::path file, std::chrono::milliseconds limit);
  ~SurvivorsTurn();
  SurvivorsTurn(const SurvivorsTurn&) = delete;
  SurvivorsTurn& operator=(const SurvivorsTurn&) = delete;

 private:
  [[nodiscard]] bool try_to_take();

  std::filesystem::path file_;
  int descriptor_ = -1;
};

/// Shows a rank that has lost the store whether its run goes on without it. Each member holds a shared lock on one
/// byte of the folder around the model, which the run's mark chooses; so no file is made. Network file systems keep the
/// locks of folders within a machine.
class RunPresence {
 public:
  /// Where the folder cannot be opened or locked, nobody is seen.
  RunPresence(const std::filesystem::path& folder, const std::string& mark);
  ~RunPresence();
  RunPresence(const RunPresence&) = delete;
  RunPresence& operator=(const RunPresence&) = delete;

  /// The run is over for this rank.
  void withdraw() const;
  /// Waits up to `limit` for all others to withdraw or die. False: some have not.
  [[nodiscard]] bool await_absence(std::chrono::milliseconds limit) const;

 private:
  int descriptor_;
  std::int64_t byte_;
};

/// The model's manifest will say that the run of this mark has failed.
void mark_as_salvaged(Model& model, const std::string& mark);

/// The places where a run may leave a model, and what stood there when it began.
class ModelPlaces {
 public:
  explicit ModelPlaces(std::vector<std::filesystem::path> places);
  /// A model or version that has come since: one that bears `mark`, or none if that is empty.
  [[nodiscard]] std::optional<std::filesystem::path> newcomer(const std::string& mark) const;

 private:
  [[nodiscard]] std::vector<std::filesystem::path> models() const;

  std::vector<std::filesystem::path> places_;
  std::vector<FileIdentity> before_;  ///< of manifests
};

}  // namespace concerto
