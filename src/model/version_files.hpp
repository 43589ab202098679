// The files of a directory of versions (see versions.hpp), and the steps by which `StagedModel` adds a version.
#pragma once

#include <filesystem>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/file.hpp"
#include "concerto/model/versions.hpp"

#include "io/lock_file.hpp"

namespace concerto::model {

inline constexpr std::string_view kVersionsFolder = "versions";
inline constexpr std::string_view kCurrentVersionFile = "current_version";

/// The contents of the file current_version: the current version's name, followed by the previously current ones,
/// newest first.
using History = std::vector<std::string>;

/// Reads the history. Throws Error{kCorrupt} if the file is missing or damaged.
[[nodiscard]] History read_history(const std::filesystem::path& directory);
/// Writes the history atomically and durably. Throws Error{kIo} on failure.
void write_history(const std::filesystem::path& directory, const History& history);

/// Writes the history that `next` returns, if any. On S3, `next` is called again if another writer changes the file
/// first. On a disk, the caller must hold the lock.
void change_history(const std::filesystem::path& directory, const std::function<std::optional<History>()>& next);

/// Throws Error{kBadInput} unless `directory` is a directory of versions.
void require_versions(const std::filesystem::path& directory);

/// Returns `path` with symbolic links resolved and without a trailing slash.
[[nodiscard]] std::filesystem::path resolved_path(const std::filesystem::path& path);
/// Returns the lock file for replacing a whole model directory. Hold the lock from inspecting the old directory until
/// it is replaced.
[[nodiscard]] std::filesystem::path replacement_lock_path(const std::filesystem::path& directory);
/// Returns the lock file for changing versions. It is inside the directory, because two machines may share nothing
/// else.
[[nodiscard]] std::filesystem::path version_lock_path(const std::filesystem::path& directory);

/// Throws Error{kBadInput} if writing a plain model to `path` would replace, change or hide versions.
void require_no_versions(const std::filesystem::path& path);

/// Converts the target's directory to a directory of versions if necessary. Returns the path beside which to stage the
/// new version.
[[nodiscard]] std::filesystem::path begin_version(const ModelTarget& target);
/// Moves the complete model in `staged` to its version name, and makes it current if `target` asks for that. Throws the
/// same errors as `save_model`. The caller must hold the lock on `version_lock_path`. On S3, which has no locks,
/// `require_current` is called before the version becomes current, and may throw an Error with
/// `ErrorReason::kSuperseded`.
void commit_version(const std::filesystem::path& staged, const ModelTarget& target,
                    const std::function<void()>& require_current);

/// Returns who may read the model in `folder`, which may be that of a version.
[[nodiscard]] Readership readership_of(const std::filesystem::path& folder);

}  // namespace concerto::model
