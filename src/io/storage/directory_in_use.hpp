// Prevents changing the encryption key of a directory that a run is reading or will replace.
#pragma once

#include <filesystem>
#include <optional>

#include "base/system/descriptor.hpp"

namespace concerto::storage {

/// A lock on a directory, released when this object is destroyed or its process exits. It has no effect on a directory
/// that is missing or remote, or on a file system without locks.
class DirectoryInUse {
 public:
  /// Takes a shared lock for a run. If a key change is in progress, waits at most a few seconds for it to finish.
  [[nodiscard]] static DirectoryInUse lock_shared(const std::filesystem::path& directory);
  /// Takes an exclusive lock for a key change. Returns nothing if a run or another key change is using the directory.
  [[nodiscard]] static std::optional<DirectoryInUse> try_lock_exclusive(const std::filesystem::path& directory);

 private:
  explicit DirectoryInUse(const std::filesystem::path& directory);
  [[nodiscard]] bool is_blocked(int operation) const noexcept;

  Descriptor descriptor_;
};

}  // namespace concerto::storage
