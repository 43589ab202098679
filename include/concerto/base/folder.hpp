// Folders that a process works in for long: making their entries durable, and keeping other processes out.
#pragma once

#include <filesystem>
#include <optional>

namespace concerto {

/// fsync of a directory: what was made, renamed or removed in it outlives a loss of power. Error{kIo}.
void sync_directory(const std::filesystem::path& path);

/// A lock on the file `.lock` of a folder; it ends with this object or its process. The file stays. Move-only.
class FolderLock {
 public:
  /// Nothing where another one holds it; never waits. On a file system without locks everybody gets it. Error{kIo}.
  [[nodiscard]] static std::optional<FolderLock> take(const std::filesystem::path& folder);
  ~FolderLock();
  FolderLock(FolderLock&& other) noexcept;
  FolderLock& operator=(FolderLock&&) = delete;

 private:
  explicit FolderLock(int descriptor) noexcept : descriptor_(descriptor) {}
  int descriptor_;
};

}  // namespace concerto
