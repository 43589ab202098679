// Writing, changing and removing objects.
#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "base/storage/object_store.hpp"

namespace concerto::storage {

/// Starts writing an object, which may have several terabytes.
[[nodiscard]] std::shared_ptr<Upload> upload_to(const std::filesystem::path& address);

/// Replaces a small object by the result of `next`, unless that is nothing. If another writer changes the object
/// meanwhile, `next` is called again. What it reads from the store is therefore at least as new as the object that it
/// replaces. A local file is simply replaced, so the caller must hold a lock.
void change_file(const std::filesystem::path& path, const std::function<std::optional<std::string>()>& next);

/// Throws the Error that writing this object or directory would meet. It starts an upload and aborts it, so no object
/// appears.
void require_writable(const std::filesystem::path& path, Kind kind);

/// Removes an object, or a directory with its contents. Neither has to exist.
void remove_objects(const std::string& address);

}  // namespace concerto::storage
