// Named versions in a model directory.
//
//   MODEL/versions/NAME/     a plain model directory (see model.hpp), which never changes
//   MODEL/current_version    a text file with the current name, the previously current names, and a checksum
//
// Wherever a model is read, MODEL means the current version and MODEL@NAME a specific one. Each step of a change is
// atomic, so readers need no lock, and a killed writer leaves a valid state. On a disk, a lock file serializes the
// writers.
#pragma once

#include <algorithm>
#include <cstddef>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace concerto {

struct Model;

/// Describes the rule of `is_version_name`, for error messages.
inline constexpr std::string_view kVersionNameRule =
    "1 to 64 letters, digits, dots, hyphens or underscores, starting and ending with a letter or digit, and not "
    "\"current\"";
inline constexpr std::size_t kLongestVersionName = 64;
[[nodiscard]] constexpr bool is_version_name(std::string_view name) noexcept {
  const auto is_plain = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');
  };
  if (name.empty() || name.size() > kLongestVersionName || name == "current") return false;
  return is_plain(name.front()) && is_plain(name.back()) &&
         std::ranges::all_of(name, [&](char c) { return is_plain(c) || c == '.' || c == '-' || c == '_'; });
}

/// The destination of a model. Without a tag it is a plain model, which is a directory without versions.
struct ModelTarget {
  ModelTarget() = default;
  ModelTarget(std::filesystem::path place) : directory(std::move(place)) {}
  ModelTarget(std::filesystem::path place, std::string name, bool is_to_be_current)
      : directory(std::move(place)), tag(std::move(name)), becomes_current(is_to_be_current) {}

  /// Returns the path by which the model is read afterwards: MODEL, or MODEL@TAG.
  [[nodiscard]] std::filesystem::path reference() const;

  std::filesystem::path directory;
  std::string tag;              ///< The name of the new version, or empty for a plain model.
  bool becomes_current = true;  ///< Whether the new version becomes the current one.
  bool keeps_seen = true;       ///< Whether `Model::seen` is written too.
};

/// Checks that a model can be written to `target`. Throws Error{kBadInput} if the tag is invalid or in use, if the path
/// holds something other than a model, or if a plain model would replace versions. Throws Error{kCorrupt} if the
/// current version cannot be determined.
void check_model_target(const ModelTarget& target);

/// Writes a plain model, or adds a version. When a version is added to a plain model, that model becomes the version
/// "untagged". If the tag is in use, for example by a faster run, the model is saved under a free name, and
/// Error{kBadInput} is thrown with that name. Call `check_model_target` to detect this beforehand. Throws Error{kIo} on
/// an I/O error.
void save_model(const Model& model, const ModelTarget& target);

/// Returns true for a directory of versions, even if it has no versions yet or its current_version file is damaged.
[[nodiscard]] bool has_versions(const std::filesystem::path& directory);

/// The two parts of a path MODEL@NAME.
struct ModelReference {
  std::filesystem::path directory;
  std::string version;  ///< Empty if the path names no version.
};
/// Splits MODEL@NAME at the last @. The path is split only if it does not exist as a whole and MODEL is a directory.
[[nodiscard]] ModelReference split_reference(const std::filesystem::path& path);

/// Returns the folder with the files of the model that `path` currently refers to. This is `path` itself if the model
/// has no versions. Throws Error{kBadInput} if the version does not exist or none is current, and the errors of
/// `current_version`.
[[nodiscard]] std::filesystem::path model_folder(const std::filesystem::path& path);

/// Returns the version names in alphabetical order, or an empty list if `directory` has no versions.
[[nodiscard]] std::vector<std::string> version_names(const std::filesystem::path& directory);

/// Returns `wanted` if it is free and short enough. Otherwise appends a number, as in NAME-2 or NAME-3, and truncates
/// the name to fit.
[[nodiscard]] std::string free_version_name(const std::filesystem::path& directory, const std::string& wanted);

/// Returns the name of the current version, or nothing if none has become current yet. Throws Error{kCorrupt} if the
/// file current_version is missing or damaged, or names a version that does not exist. This function and those below
/// throw Error{kBadInput} if `directory` is not a directory of versions.
[[nodiscard]] std::optional<std::string> current_version(const std::filesystem::path& directory);

/// Returns the folder of a version. `name` may be "current". Throws the same errors as `model_folder`.
[[nodiscard]] std::filesystem::path version_folder(const std::filesystem::path& directory, const std::string& name);

/// Makes a version current, which also repairs a damaged current_version file. The version is verified first with
/// `verify_model`, so that a damaged one never becomes current. Throws the same errors as `load_model`.
void use_version(const std::filesystem::path& directory, const std::string& name);

/// Verifies the most recent previously current version that still exists, makes it current, and returns its name. Each
/// call goes one step further back. Throws Error{kBadInput} if there is no such version.
std::string use_earlier_version(const std::filesystem::path& directory);

/// Removes the named versions. Throws Error{kBadInput} without removing any if one of them is current or does not
/// exist. Throws Error{kIo} on an I/O error.
void remove_versions(const std::filesystem::path& directory, const std::vector<std::string>& names);

/// Removes the leftovers of processes that were killed while writing or removing a version, and returns their paths.
std::vector<std::filesystem::path> remove_abandoned_versions(const std::filesystem::path& directory);

}  // namespace concerto
