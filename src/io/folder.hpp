// Makes directory changes durable, and locks a long-lived working directory against other processes.
#pragma once

#include <filesystem>
#include <optional>

namespace concerto {

/// Calls fsync on a directory, so that files created, renamed or removed in it stay that way after a power failure.
/// Does nothing for a remote path. Throws Error{kIo} on failure.
void sync_directory(const std::filesystem::path& path);

/// An exclusive lock on the file `.lock` in a directory. The lock is released when this object is destroyed or its
/// process exits, but the file remains. Move-only.
class FolderLock {
 public:
  /// Acquires the lock without blocking, or returns nothing if it is already held. For a remote folder, and on a file
  /// system without locks, every caller succeeds. Throws Error{kIo} if the lock file cannot be opened.
  [[nodiscard]] static std::optional<FolderLock> take(const std::filesystem::path& folder);
  ~FolderLock();
  FolderLock(FolderLock&& other) noexcept;
  FolderLock& operator=(FolderLock&&) = delete;

 private:
  explicit FolderLock(int descriptor) noexcept : descriptor_(descriptor) {}
  int descriptor_;
};

}  // namespace concerto
