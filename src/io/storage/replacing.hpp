// Helpers for replacing a local file or directory without disturbing its readers.
#pragma once

#include <filesystem>
#include <optional>

namespace concerto::storage {

/// Copies the owner, group, mode and access control lists of `old` to `made`, as far as this process is permitted. If
/// the group cannot be set, the group of `made` gets no more access than everybody has. The owner can always write.
/// Does nothing if `old` is missing.
void inherit_access(const std::filesystem::path& old, const std::filesystem::path& made) noexcept;
/// Applies `inherit_access` to the directory `made` and its files. A file with no counterpart in `old` inherits from an
/// arbitrary file in `old`.
void inherit_access_of_directory(const std::filesystem::path& old, const std::filesystem::path& made);

/// Swaps the directories `from` and `to`. If the file system cannot swap them atomically, as on NFS, `to` is first
/// moved aside under a hidden name. Throws Error{kIo} if `to` was not replaced.
void exchange_directories(const std::filesystem::path& from, const std::filesystem::path& to);
/// If `directory` is missing because `exchange_directories` is running or was interrupted, returns the path of the old
/// directory that was moved aside.
[[nodiscard]] std::optional<std::filesystem::path> find_displaced_directory(const std::filesystem::path& directory);
/// Undoes or completes interrupted calls of `exchange_directories`. Call this only when no exchange is in progress.
void recover_interrupted_exchanges(const std::filesystem::path& directory);

/// Returns the first unused path among TARGET.unpublished, TARGET.unpublished-2 and so on.
[[nodiscard]] std::filesystem::path unused_unpublished_path(const std::filesystem::path& target);

}  // namespace concerto::storage
