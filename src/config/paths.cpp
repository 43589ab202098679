// Checks that inputs exist, and that outputs can be written without overwriting an input.
#include "config/paths.hpp"

#include <algorithm>
#include <iterator>
#include <system_error>

#include <fmt/format.h>
#include <unistd.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

#include "data/dataset.hpp"
#include "io/storage/listing_cache.hpp"
#include "io/storage/object_writing.hpp"
#include "io/storage/pipes.hpp"
#include "io/storage/readership.hpp"
#include "io/storage/replacing.hpp"
#include "io/storage/storage.hpp"
#include "model/version_files.hpp"
#include "table/bytes/part_files.hpp"
#include "table/typed/table.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

void require_readable(const fs::path& path, const std::string& what) {
  if (storage::find_displaced_directory(path)) return;
  if (!storage::is_present(path)) {
    std::string message = fmt::format("{} does not exist", path.string());
    if (what.starts_with("data.") && path.is_relative() && !storage::is_remote(path))
      message += fmt::format(" in the working directory; put the data there, or set {} to its path", what);
    throw Error(ErrorCode::kBadInput, message, what);
  }
  if (!storage::is_remote(path) && access(path.c_str(), R_OK) != 0) {
    throw Error(ErrorCode::kBadInput, fmt::format("{} is not readable", path.string()), what);
  }
}

/// Returns true if `place` is `path` or one of its parent directories, before or after following symbolic links. Local
/// paths are compared by file identity, so they may be spelled differently.
bool is_within_path(const fs::path& path, const fs::path& place) {
  if (storage::is_remote(path) || storage::is_remote(place))
    return (storage::normalize_path(path) / "").native().starts_with((storage::normalize_path(place) / "").native());
  std::error_code ignored;
  for (fs::path step : {fs::absolute(path).lexically_normal(), fs::weakly_canonical(path, ignored)}) {
    while (!fs::equivalent(step, place, ignored) && step != step.parent_path()) step = step.parent_path();
    if (fs::equivalent(step, place, ignored)) return true;
  }
  return false;
}

void require_remote_target(const fs::path& path, storage::Kind kind, const std::string& what) {
  if (!storage::is_remote(fs::path(storage::address_of(path)).parent_path()))
    throw Error(ErrorCode::kBadInput, fmt::format("{} is a whole bucket; add a name to it", path.string()), what);
  storage::require_writable(path, kind);
}

bool overlaps(const fs::path& output, const fs::path& input) {
  if (!is_glob(input)) return is_within_path(output, input) || is_within_path(input, output);
  return why_no_parts(input).empty() &&
         std::ranges::any_of(data::list_part_files(input),
                             [&](const data::PartFile& part) { return is_within_path(part.path, output); });
}

Readership readership_of_input(const fs::path& path) {
  if (path.empty() || storage::is_remote(path)) return {};
  if (is_model(path)) return model::readership_of(model_folder(path));
  Readership all(path == "-" ? "/dev/stdin" : path);
  if (!why_no_parts(path).empty()) return all;
  for (const data::PartFile& part : data::list_part_files(path)) all &= Readership(part.path);
  return all;
}

}  // namespace

Readership note_inputs(const std::vector<NamedPath>& inputs) {
  Readership all;
  for (const NamedPath& input : inputs) all &= readership_of_input(input.path);
  return storage::note_source(all);
}

void require_data(const fs::path& path, const std::string& what) {
  if (data::RegisteredTable::name_at(path)) return;
  const storage::ListingCache listings;
  note_inputs({{what, path}});
  if (is_glob(path)) {
    if (const std::string problem = why_no_parts(path); !problem.empty())
      throw Error(ErrorCode::kBadInput, fmt::format("{}: {}", path.string(), problem), what);
    return;
  }
  const fs::path file = storage::resolve_pipe(path);
  require_readable(file, what);
  if (storage::is_file(file) || Dataset::is_prepared(file)) return;
  const std::string problem = storage::is_folder(path)
                                  ? why_no_parts(path)
                                  : "sockets and devices are not supported, and only commands outside jobs read pipes";
  if (problem.empty()) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("{} is neither a regular file nor a prepared directory: {}", path.string(), problem), what);
}

bool refers_to_model(const fs::path& path) {
  const fs::path directory = split_reference(path).directory;
  return is_model(directory) || has_versions(directory);
}

void require_model(const fs::path& path, const std::string& what) {
  const storage::ListingCache listings;
  const ModelReference named = split_reference(path);
  if (has_versions(named.directory) || (!named.version.empty() && is_model(named.directory))) {
    try {
      (void)version_folder(named.directory, named.version.empty() ? "current" : named.version);
    } catch (const Error& error) {
      throw Error(error.code(), error.where() + ": " + error.message(), what);
    }
    return;
  }
  require_readable(path, what);
  if (!is_model(path)) throw Error(ErrorCode::kBadInput, fmt::format("{} is not a model", path.string()), what);
}

void require_output_parent(const fs::path& path, const std::string& what) {
  if (storage::is_remote(path)) return require_remote_target(path, storage::Kind::kDirectory, what);
  const fs::path parent = fs::absolute(path).lexically_normal().parent_path();
  std::error_code ignored;
  const fs::path real = path.has_filename() ? parent : parent.parent_path();
  if (!fs::is_directory(real, ignored)) {
    throw Error(ErrorCode::kBadInput, fmt::format("the directory {} does not exist", real.string()), what);
  }
  if (access(real.c_str(), W_OK) != 0) {
    throw Error(ErrorCode::kBadInput, fmt::format("the directory {} is not writable", real.string()), what);
  }
}

void require_file_target(const fs::path& path, const std::string& what) {
  storage::is_remote(path) ? require_remote_target(path, storage::Kind::kFile, what)
                           : require_output_parent(path, what);
  if (path.native().ends_with('/') || storage::is_folder(path)) {
    throw Error(ErrorCode::kBadInput, fmt::format("{} is a directory; add a file name", path.string()), what);
  }
}

void require_model_target(const fs::path& path, const std::string& tag, const std::string& what) {
  require_output_parent(!storage::is_remote(path) && has_versions(path) ? path / "version" : path, what);
  try {
    check_model_target(ModelTarget(path, tag, true));
  } catch (const Error& error) {
    throw Error(ErrorCode::kBadInput, error.where() + ": " + error.message(), what);
  }
}

void remove_stale_temporaries(const fs::path& target, const Log& log) {
  std::vector<fs::path> removed = remove_abandoned(target);
  if (has_versions(target)) std::ranges::copy(remove_abandoned_versions(target), std::back_inserter(removed));
  for (const fs::path& path : removed) {
    log.info(fmt::format("removed {}, left over from a killed run", path.string()));
  }
}

fs::path normalized_absolute_path(const fs::path& path) {
  return storage::normalize_path(storage::is_remote(path) ? path : fs::absolute(path));
}

bool is_same_path(const fs::path& one, const fs::path& other) {
  return normalized_absolute_path(one) == normalized_absolute_path(other);
}

void require_no_overlap(const NamedPath& output, const std::vector<NamedPath>& inputs) {
  if (output.path.empty()) return;
  for (const NamedPath& input : inputs) {
    const fs::path directory = split_reference(input.path).directory;
    const fs::path& read = has_versions(directory) ? directory : input.path;
    if (read.empty() || !overlaps(output.path, read)) continue;
    throw Error(ErrorCode::kBadInput,
                fmt::format("writing {} would overwrite the input {} ({}); choose another output path",
                            output.path.string(), input.what, input.path.string()),
                output.what);
  }
}

std::vector<NamedPath> inputs_of(const DataConfig& data, std::vector<NamedPath> others) {
  others.insert(others.end(), {{"data.train", data.train},
                               {"data.test", data.test},
                               {"data.validation", data.validation_file},
                               {"data.item_features", data.item_features},
                               {"data.user_features", data.user_features}});
  return others;
}

void require_inputs(const DataConfig& data) {
  for (const NamedPath& input : inputs_of(data)) {
    if (!input.path.empty() || input.what == "data.train") require_data(input.path, input.what);
  }
}

}  // namespace concerto
