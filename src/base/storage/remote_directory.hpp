// Directories in an object store that are replaced as a whole, although a store can only replace single objects.
//
//   DIRECTORY/concerto.pointer      the prefix that has the files, and on a second line the prefix before it
//   DIRECTORY/data-SECONDS-RANDOM/  the files of one writer, which never change
//
// A writer uploads to a new prefix and then replaces the pointer, so the pointer always names complete files. Writers
// replace the pointer only if it is unchanged since their last check. A prefix is removed only if it can no longer
// become current: either a pointer has named it as the previous one, or it is older than any upload is allowed to take.
// The previous prefix is kept for readers that still have it open.
#pragma once

#include <chrono>
#include <filesystem>
#include <functional>
#include <span>
#include <string_view>
#include <vector>

#include "concerto/base/file.hpp"

#include "base/storage/object_store.hpp"
#include "base/storage/write_claim.hpp"

namespace concerto::storage {

/// The prefix that the directory's pointer names, or the directory itself if it has no pointer. It also follows the
/// pointer of a directory that was copied to a local disk. Throws Error{kCorrupt} for a damaged pointer.
[[nodiscard]] std::filesystem::path contents_of(const std::filesystem::path& directory);

/// Changes whenever the directory's file `name` is replaced. FileIdentity{} if there is no such file.
[[nodiscard]] FileIdentity identity_in(const std::filesystem::path& directory, std::string_view name);

/// Why a remote directory may not be replaced by one with these files, of which the first is always present. Empty if
/// it may be.
[[nodiscard]] std::string why_not_replaceable(const std::filesystem::path& directory,
                                              std::span<const std::string_view> names);

/// Makes the files of `source`, which may be remote too, the contents of the remote `directory`. After the upload,
/// `check` may throw an Error to call this off. No other writer comes between its last call and the switch.
void publish_directory(const std::filesystem::path& source, const std::filesystem::path& directory,
                       const std::function<void()>& check = {}, const WallClock& now = std::chrono::system_clock::now);

/// Returns a new prefix of `directory`, into which any process may upload files. Publishing the local folder `source`
/// then includes them.
[[nodiscard]] std::filesystem::path reserve_prefix(const std::filesystem::path& source,
                                                   const std::filesystem::path& directory);
/// Removes that prefix, unless it may have been published.
void release_prefix(const std::filesystem::path& source);

/// Whether the directory has a pointer.
[[nodiscard]] bool is_published(const std::filesystem::path& directory);
/// Removes the published contents, or the files called `names`, but no upload that may still be under way. `check` is
/// called once the pointer is gone. If it throws an Error, the pointer is put back.
void withdraw_directory(const std::filesystem::path& directory, std::span<const std::string_view> names,
                        const std::function<void()>& check);

/// Makes a new local directory for output that could not be uploaded. No later run removes it.
[[nodiscard]] std::filesystem::path folder_to_keep(const std::filesystem::path& directory);
/// Moves a staged directory to such a folder, and returns where it is now.
[[nodiscard]] std::filesystem::path keep_staged(const std::filesystem::path& staged,
                                                const std::filesystem::path& directory);

/// Whether this is the name of the pointer, of a prefix or of the folder of claims.
[[nodiscard]] bool is_published_name(std::string_view name);

/// Removes the pointer and the prefixes that `publish_directory` wrote, and files called `names` beside them.
void unpublish_directory(const std::filesystem::path& directory, std::span<const std::string_view> names);

/// Makes `directory` stand for `contents`, which lies below the same parent, without copying.
void link_directory(const std::filesystem::path& contents, const std::filesystem::path& directory);

/// Removes a local or remote directory, and the contents that it stands for. A remote one disappears in one step.
void remove_directory(const std::filesystem::path& directory);

}  // namespace concerto::storage
