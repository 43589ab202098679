// The files of a directory of versions (versions.hpp), and the steps by which StagedModel adds a version.
#pragma once

#include <filesystem>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/lock_file.hpp"
#include "concerto/model/versions.hpp"

namespace concerto::model {

inline constexpr std::string_view kVersionsFolder = "versions";
inline constexpr std::string_view kPointerName = "current_version";

/// What current_version says: the current name, then those that were current before, the latest first.
using History = std::vector<std::string>;

/// Error{kCorrupt} where the file is missing or altered.
[[nodiscard]] History read_history(const std::filesystem::path& directory);
/// Atomic and durable. Error{kIo}.
void write_history(const std::filesystem::path& directory, const History& history);

/// Writes the result of `next`, if any. On S3, it is called again if another writer comes first. On a disk, the caller
/// holds a lock.
void change_history(const std::filesystem::path& directory, const std::function<std::optional<History>()>& next);

/// Error{kBadInput} unless has_versions.
void require_versions(const std::filesystem::path& directory);

/// Links followed, and no slash at the end.
[[nodiscard]] std::filesystem::path real_place(const std::filesystem::path& path);
/// The files that are locked to replace the directory, and to change its versions.
[[nodiscard]] std::filesystem::path file_of_turn_to_replace(const std::filesystem::path& directory);
[[nodiscard]] std::filesystem::path file_of_turn_to_change(const std::filesystem::path& directory);
/// Held by whoever replaces a model directory as a whole, while it looks at what stands there and replaces it.
[[nodiscard]] LockFile turn_to_replace(const std::filesystem::path& directory);
/// Error{kBadInput} where a plain model at `path` would replace, change or hide versions.
void require_no_versions(const std::filesystem::path& path);

/// Makes the target's directory one of versions, if it is none. Returns the path beside which a version is staged.
[[nodiscard]] std::filesystem::path begin_version(const ModelTarget& target);
/// Gives the whole model in `staged` its name, and makes it current if it is to be. The errors of save_model.
/// The caller holds the lock of file_of_turn_to_change().
/// On S3, which has no locks, `require_current` is called before the switch, and may throw ErrorReason::kSuperseded.
void place_version(const std::filesystem::path& staged, const ModelTarget& target,
                   const std::function<void()>& require_current);

}  // namespace concerto::model
