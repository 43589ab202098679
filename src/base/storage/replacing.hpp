// What it takes to replace a local file or directory without its readers noticing.
#pragma once

#include <filesystem>
#include <optional>

namespace concerto::storage {

/// Gives `made` the owner, group, mode and access list of `old`, as far as this process may. Without that group, it
/// keeps its own mode, so that no other group gains access. The owner can always write. Does nothing if `old` is
/// missing.
void inherit_access(const std::filesystem::path& old, const std::filesystem::path& made) noexcept;
/// The same for a directory and its files. A file with a new name takes after any old file.
void inherit_access_of_directory(const std::filesystem::path& old, const std::filesystem::path& made);

/// Puts the directory `from` in the place of `to`, which then has the name `from`. Where the file system cannot
/// exchange them, as on NFS, `to` is first set aside under a hidden name. Throws Error{kIo} if nothing was replaced.
void exchange_directories(const std::filesystem::path& from, const std::filesystem::path& to);
/// The old directory, if `directory` is missing because such an exchange is under way or was killed.
[[nodiscard]] std::optional<std::filesystem::path> set_aside_for(const std::filesystem::path& directory);
/// Undoes or completes exchanges that were killed. Call it only when none is under way.
void settle_exchanges(const std::filesystem::path& directory);

/// TARGET.unpublished, or TARGET.unpublished-2 and so on if that exists.
[[nodiscard]] std::filesystem::path unpublished_place(const std::filesystem::path& target);

}  // namespace concerto::storage
