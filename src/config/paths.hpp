// Checks paths before any work starts: inputs must exist, outputs must be writable, and no output may overwrite an
// input. The parameter `what` is the name of the argument or key that gave the path, for error messages.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "concerto/base/file.hpp"
#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"

namespace concerto {

/// Throws Error{kBadInput} unless `path` is readable data, such as a file, a set of part files or a prepared directory.
void require_data(const std::filesystem::path& path, const std::string& what);

/// Returns true if `path` refers to a model directory or to a version in one. The version itself need not exist.
[[nodiscard]] bool refers_to_model(const std::filesystem::path& path);

/// Throws Error{kBadInput} unless a model exists at `path`. Its files are not checked for damage.
void require_model(const std::filesystem::path& path, const std::string& what);

/// Throws Error{kBadInput} if the parent directory of an output is missing or not writable.
void require_output_parent(const std::filesystem::path& path, const std::string& what);

/// Throws Error{kBadInput} if a file cannot be written to `path`, because `path` is a directory or its parent directory
/// is missing or not writable.
void require_file_target(const std::filesystem::path& path, const std::string& what);

/// Throws Error{kBadInput} if a model cannot be written to `path`. The directory that will hold it must be writable,
/// anything already at `path` must be a model, an empty directory or a directory of versions, and `tag` must be
/// compatible with it. `tag` is the version name, or empty.
void require_model_target(const std::filesystem::path& path, const std::string& tag, const std::string& what);

/// Removes and logs the temporary files that killed runs left while writing `target` or its versions. See
/// `remove_abandoned`.
void remove_stale_temporaries(const std::filesystem::path& target, const Log& log);

/// A path, and the name of the argument or key that gave it. The path is empty if it was not given.
struct NamedPath {
  std::string what;
  std::filesystem::path path;
};

/// Returns who may read all of these data files and models, and keeps the outputs of a command from then on no more
/// readable. Missing paths exclude nobody. `require_data` and opening a model have the same effect.
Readership note_inputs(const std::vector<NamedPath>& inputs);

/// Returns `path` as an absolute path without "." or ".." components or a trailing slash. The path need not exist.
[[nodiscard]] std::filesystem::path normalized_absolute_path(const std::filesystem::path& path);

/// Returns true if the paths are equal after `normalized_absolute_path` has normalized them. They need not exist.
[[nodiscard]] bool is_same_path(const std::filesystem::path& one, const std::filesystem::path& other);

/// Throws Error{kBadInput} if `output` is one of the inputs, contains one, or lies inside one.
void require_no_overlap(const NamedPath& output, const std::vector<NamedPath>& inputs);

/// Returns `others` followed by the training, test, validation and feature files of `data`. A file that is not set has
/// an empty path.
[[nodiscard]] std::vector<NamedPath> inputs_of(const DataConfig& data, std::vector<NamedPath> others = {});
/// Calls `require_data` for `data.train`, and for the test, validation and feature files if they are set.
void require_inputs(const DataConfig& data);

}  // namespace concerto
