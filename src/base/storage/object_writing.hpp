// Writing, changing and removing objects.
#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/storage/object_store.hpp"

namespace concerto::storage {

/// Starts writing an object, which may have several terabytes. Without `most_bytes`, an object of more than 40 MiB
/// passes through a temporary file of up to 530 MiB, and a larger one is sent over a single connection.
[[nodiscard]] std::shared_ptr<Upload> upload_to(const std::filesystem::path& address,
                                                std::optional<std::uint64_t> most_bytes = std::nullopt);

/// The steps of an upload, for processes that each send some parts. All parts but the last have `part_bytes_for` bytes,
/// and are counted from 0. `put_part` returns the tag of the part. Aborting ignores errors.
[[nodiscard]] std::size_t part_bytes_for(const std::string& address, std::uint64_t most_bytes);
[[nodiscard]] std::string begin_parts(const std::string& address);
[[nodiscard]] std::string put_part(const std::string& address, const std::string& upload, std::size_t part,
                                   std::string_view bytes);
void finish_parts(const std::string& address, const std::string& upload, std::span<const std::string> tags,
                  std::uint64_t bytes);
void abort_parts(const std::string& address, const std::string& upload);

/// Replaces a small object by the result of `next`, unless that is nothing. If another writer changes the object
/// meanwhile, `next` is called again. What it reads from the store is therefore at least as new as the object that it
/// replaces. A local file is simply replaced, so the caller must hold a lock.
void change_file(const std::filesystem::path& path, const std::function<std::optional<std::string>()>& next);

/// Throws the Error that writing this object or directory would meet. It starts an upload and aborts it. For a
/// directory, it also tests conditional writes, with a claim that it removes again.
void require_writable(const std::filesystem::path& path, Kind kind);

/// Removes an object, or a directory with its contents. Neither has to exist.
void remove_objects(const std::string& address);

}  // namespace concerto::storage
