// Replaces directories in an object store atomically, although the store can only replace single objects.
//
//   DIRECTORY/concerto.pointer      two lines: the current prefix and the previous prefix
//   DIRECTORY/data-SECONDS-RANDOM/  a prefix that holds the files of one writer, which never change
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

#include "io/storage/write_claim.hpp"

namespace concerto::storage {

/// Returns the path that holds the directory's files. This is the prefix named in its concerto.pointer file, or the
/// directory itself if there is no such file. This also works for a directory that was copied to a local disk. If a
/// local directory is missing during a replacement, returns its old version (see `find_displaced_directory`). Throws
/// Error{kCorrupt} if concerto.pointer is damaged.
[[nodiscard]] std::filesystem::path resolve_contents(const std::filesystem::path& directory);

/// Returns a value that changes whenever the directory's file `name` is replaced, or `FileIdentity{}` if there is no
/// such file.
[[nodiscard]] FileIdentity identity_of_contained_file(const std::filesystem::path& directory, std::string_view name);

/// Returns the reason why a remote directory must not be replaced, or an empty string if it may be. `names` lists the
/// files that a directory of the expected kind can contain. The first name is the file that it always contains.
[[nodiscard]] std::string why_not_replaceable(const std::filesystem::path& directory,
                                              std::span<const std::string_view> names);

/// Uploads the files of `source`, which may also be remote, and makes them the contents of the remote `directory`.
/// `check` is called after the upload, and may throw an Error to cancel. No other writer can publish between the last
/// call of `check` and the moment at which the new files become current.
void publish_directory(const std::filesystem::path& source, const std::filesystem::path& directory,
                       const std::function<void()>& check = {}, const WallClock& now = std::chrono::system_clock::now);

/// Returns a new key prefix under `directory`, to which any process may upload files. When the local folder `source` is
/// published later, these files are included.
[[nodiscard]] std::filesystem::path reserve_prefix(const std::filesystem::path& source,
                                                   const std::filesystem::path& directory);
/// Removes the files under the key prefix that `reserve_prefix` returned for `source`, unless they may have been
/// published.
void release_prefix(const std::filesystem::path& source);

/// Returns whether the directory has a concerto.pointer object, which names its current files.
[[nodiscard]] bool is_published(const std::filesystem::path& directory);
/// Removes the published contents and any files listed in `names`, but spares uploads that may still be in progress.
/// `check` is called after the concerto.pointer object has been removed. If `check` throws an Error, that object is
/// restored.
void withdraw_directory(const std::filesystem::path& directory, std::span<const std::string_view> names,
                        const std::function<void()>& check);

/// Creates a local directory for output that could not be uploaded to `directory`. Later runs never remove it.
[[nodiscard]] std::filesystem::path create_recovery_folder(const std::filesystem::path& directory);
/// Moves `staged` to a new directory made by `create_recovery_folder`. Returns the new path, or `staged` if the move
/// failed.
[[nodiscard]] std::filesystem::path move_to_recovery_folder(const std::filesystem::path& staged,
                                                            const std::filesystem::path& directory);

/// Returns whether `name` is an entry that publishing creates in a directory: concerto.pointer, a data-SECONDS-RANDOM
/// folder, or the .claims folder (see write_claim.hpp).
[[nodiscard]] bool is_publishing_metadata_name(std::string_view name);

/// Removes the concerto.pointer object of `directory`, all data folders that `publish_directory` wrote there, and any
/// files listed in `names`.
void unpublish_directory(const std::filesystem::path& directory, std::span<const std::string_view> names);

/// Makes `directory` refer to `contents` without copying, by writing its concerto.pointer object. `contents` must be
/// under the parent of `directory`.
void link_directory(const std::filesystem::path& contents, const std::filesystem::path& directory);

/// Removes a local or remote directory. If a remote directory has a concerto.pointer object, it disappears atomically,
/// and the files that this object refers to are removed too.
void remove_directory(const std::filesystem::path& directory);

}  // namespace concerto::storage
