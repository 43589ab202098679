// What can be checked of paths before any work starts: that inputs are there, that outputs can be put where they are to
// go, and that none of them overwrites an input.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "concerto/base/log.hpp"
#include "concerto/config/config.hpp"

namespace concerto {

/// Error{kBadInput} unless a readable file or a prepared directory is there. `what` names the argument, as below.
void require_data(const std::filesystem::path& path, const std::string& what);

/// Does the path mean a model or a version of one, be that there or not?
[[nodiscard]] bool means_model(const std::filesystem::path& path);

/// Error{kBadInput} unless a model is there, be it damaged.
void require_model(const std::filesystem::path& path, const std::string& what);

/// Error{kBadInput} when an output could not be put there for want of a writable parent directory.
void require_output_parent(const std::filesystem::path& path, const std::string& what);

/// The same for a file, and that no directory stands there.
void require_file_target(const std::filesystem::path& path, const std::string& what);

/// The same for a model directory, that nothing foreign stands there, and that `tag` (empty: none) fits what does.
void require_model_target(const std::filesystem::path& path, const std::string& tag, const std::string& what);

/// Removes what killed runs left on the way to `target` (remove_abandoned) or to its versions, and says so.
void clear_abandoned(const std::filesystem::path& target, const Log& log);

/// A path and the argument that gives it; an empty path: not given.
struct NamedPath {
  std::string what;
  std::filesystem::path path;
};

/// Absolute, without dots and without a slash at its end. Nothing has to be there.
[[nodiscard]] std::filesystem::path absolute_place(const std::filesystem::path& path);

/// Do both name the same place, whatever slashes and dots they have? Nothing has to be there.
[[nodiscard]] bool is_same_place(const std::filesystem::path& one, const std::filesystem::path& other);

/// Error{kBadInput} when writing `output` would overwrite an input, or a directory that holds one, or within one.
void require_apart(const NamedPath& output, const std::vector<NamedPath>& inputs);

/// Returns `others` and all files that a run reads according to `data`. Those that are not set are empty.
[[nodiscard]] std::vector<NamedPath> inputs_of(const DataConfig& data, std::vector<NamedPath> others = {});
/// Calls require_data for each of these files.
void require_inputs(const DataConfig& data);

}  // namespace concerto
