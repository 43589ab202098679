// Writes, updates and removes objects in an object store.
#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "io/storage/object_store.hpp"

namespace concerto::storage {

/// Starts writing an object, which may be several terabytes long. If `most_bytes` is not given, an object over 40 MiB
/// is buffered in a temporary file of up to 530 MiB, and an object that exceeds this file is sent over a single
/// connection.
[[nodiscard]] std::shared_ptr<Upload> upload_to(const std::filesystem::path& address,
                                                std::optional<std::uint64_t> most_bytes = std::nullopt);

/// The next five functions are the steps of a multipart upload in which several processes each send some parts. Parts
/// are numbered from 0, and all but the last must have the size that `part_bytes_for` returns. `put_part` returns the
/// part's ETag. `abort_multipart_upload` ignores errors.
[[nodiscard]] std::size_t part_bytes_for(const std::string& address, std::uint64_t most_bytes);
[[nodiscard]] std::string begin_multipart_upload(const std::string& address);
[[nodiscard]] std::string put_part(const std::string& address, const std::string& upload, std::size_t part,
                                   std::string_view bytes);
void finish_multipart_upload(const std::string& address, const std::string& upload, std::span<const std::string> tags,
                             std::uint64_t bytes);
void abort_multipart_upload(const std::string& address, const std::string& upload);

/// Replaces a small object with the result of `next`, or leaves it unchanged if `next` returns nothing. If another
/// writer changes the object in the meantime, `next` is called again. Anything that `next` reads from the store is
/// therefore at least as new as the object being replaced. A local file is replaced unconditionally, so the caller must
/// hold a lock.
void update_file_atomically(const std::filesystem::path& path, const std::function<std::optional<std::string>()>& next);

/// Checks write access to a remote object or directory by starting an upload and aborting it, and throws the Error that
/// a real write would cause. For a directory, it also tests conditional writes with a temporary `WriteClaim`.
void require_writable(const std::filesystem::path& path, Kind kind);

/// Removes an object, or a directory with its contents, if it exists. Does nothing if `address` is a whole bucket.
void remove_objects(const std::string& address);

}  // namespace concerto::storage
