// File system operations on paths that may be local or in an object store (s3://BUCKET/KEY).
//
// A local path that cannot be examined counts as missing. A store that cannot be reached throws Error instead, so that
// an outage is never mistaken for an empty bucket.
#pragma once

#include <filesystem>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "io/storage/object_store.hpp"

namespace concerto::storage {

/// Returns whether the path starts with a URL scheme. Accessing a path whose scheme is not s3 or s3a throws
/// Error{kUnsupported}.
[[nodiscard]] bool is_remote(const std::filesystem::path& path) noexcept;
/// Throws Error{kUnsupported} with the message "`what` on S3; `remedy`" if the path is remote.
void require_local(const std::filesystem::path& path, std::string_view what, std::string_view remedy);

/// Normalizes a path. Resolves "." and "..", and removes repeated and trailing slashes, but keeps the two slashes of
/// "s3://". Spark's "s3a://" becomes "s3://".
[[nodiscard]] std::filesystem::path normalize_path(const std::filesystem::path& path);
/// The normal form of a remote path. Throws Error unless it is a valid S3 address.
[[nodiscard]] std::string address_of(const std::filesystem::path& path);
/// The local directory for files that belong beside `path`: its parent, or the temporary directory if it is remote.
[[nodiscard]] std::filesystem::path folder_beside(const std::filesystem::path& path);

/// Returns the kind, size and time of last change of a file or object. Follows symbolic links.
[[nodiscard]] Entry status(const std::filesystem::path& path);
[[nodiscard]] bool is_file(const std::filesystem::path& path);
[[nodiscard]] bool is_folder(const std::filesystem::path& path);
[[nodiscard]] bool is_present(const std::filesystem::path& path);

/// Returns the entries of a directory sorted by name, or an empty list if it does not exist. Throws Error on failure.
[[nodiscard]] std::vector<Entry> list(const std::filesystem::path& directory, bool is_recursive = false);

/// Opens a file or an object. Throws Error{kIo} if it is missing.
[[nodiscard]] std::shared_ptr<const Readable> open_readable(const std::filesystem::path& path);

/// Removes a file or a directory with its contents, if it exists. Throws Error on failure.
void remove_tree(const std::filesystem::path& path);

}  // namespace concerto::storage
