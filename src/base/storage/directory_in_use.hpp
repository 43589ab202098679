// Keeps a change of keys away from the directories that a run reads or will replace.
#pragma once

#include <filesystem>
#include <optional>
#include <utility>

namespace concerto::storage {

/// A lock on a directory itself, which ends with this object or its process. It has no effect on a directory that is
/// missing or remote, or on a file system without locks.
class DirectoryInUse {
 public:
  /// Any number of runs may do this. It waits a few seconds at most for a change to end.
  [[nodiscard]] static DirectoryInUse by_run(const std::filesystem::path& directory);
  /// Returns nothing while a run or another change uses the directory.
  [[nodiscard]] static std::optional<DirectoryInUse> exclusively(const std::filesystem::path& directory);

  ~DirectoryInUse();
  DirectoryInUse(DirectoryInUse&& other) noexcept : descriptor_(std::exchange(other.descriptor_, -1)) {}
  DirectoryInUse(const DirectoryInUse&) = delete;
  DirectoryInUse& operator=(const DirectoryInUse&) = delete;
  DirectoryInUse& operator=(DirectoryInUse&&) = delete;

 private:
  explicit DirectoryInUse(const std::filesystem::path& directory);
  [[nodiscard]] bool is_blocked(int operation) const noexcept;

  int descriptor_;
};

}  // namespace concerto::storage
