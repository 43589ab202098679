// Adds and removes the versions of a model, and selects the current one.
#include <algorithm>
#include <cctype>
#include <exception>
#include <filesystem>
#include <optional>
#include <string>
#include <system_error>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/model/model.hpp"
#include "concerto/model/versions.hpp"

#include "io/folder.hpp"
#include "io/lock_file.hpp"
#include "io/storage/listing_cache.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/storage/replacing.hpp"
#include "io/storage/storage.hpp"
#include "model/model_files.hpp"
#include "model/version_files.hpp"

namespace concerto {
namespace {

constexpr std::string_view kHowToTag =
    "name the version (--set output.tag=NAME for train, --tag for other commands, or the tag of save)";

namespace fs = std::filesystem;

constexpr const char* kUntagged = "untagged";
/// All versions are staged under temporary names derived from this one, so that a run also finds the leftovers of a
/// killed run with another tag.
constexpr const char* kIncomingVersion = "incoming";
constexpr const char* kRemovedVersion = ".removed";
constexpr const char* kLockFileName = ".turn";

void throw_if_version_io_failed(const std::error_code& error, const char* action, const fs::path& path) {
  if (error) throw Error(ErrorCode::kIo, fmt::format("cannot {}: {}", action, error.message()), path.string());
}

/// Returns the existing version whose name equals `name`, if any. Case is ignored, because the model may be copied to a
/// case-insensitive file system.
std::optional<std::string> find_version_ignoring_case(const fs::path& directory, const std::string& name) {
  const auto is_alike = [](unsigned char a, unsigned char b) { return std::tolower(a) == std::tolower(b); };
  std::vector<std::string> names = version_names(directory);
  if (!has_versions(directory) && is_model(directory)) names.emplace_back(kUntagged);
  for (const std::string& other : names) {
    if (std::ranges::equal(name, other, is_alike)) return other;
  }
  return std::nullopt;
}

void require_version_name(const std::string& tag) {
  if (is_version_name(tag)) return;
  throw Error(ErrorCode::kBadInput, fmt::format("invalid version name; a name must be {}", kVersionNameRule), tag);
}

/// Throws Error{kBadInput} if `path` has the form MODEL@NAME or MODEL/versions/NAME, which must not be written
/// directly.
void require_outside_versions(const fs::path& path) {
  const ModelReference named = split_reference(path);
  const fs::path parent = model::resolved_path(path).parent_path();
  const bool is_inside = parent.filename() == model::kVersionsFolder &&
                         storage::is_present(parent.parent_path() / model::kCurrentVersionFile);
  if (!is_inside && (named.version.empty() || !has_versions(named.directory))) return;
  throw Error(ErrorCode::kBadInput,
              fmt::format("cannot write directly to a version; write to {} and {}",
                          (is_inside ? parent.parent_path() : named.directory).string(), kHowToTag),
              path.string());
}

/// Duplicates a model's files as hard links, which take no space. Copies them if the file system has no hard links.
void duplicate_model_files(const fs::path& from, const fs::path& to) {
  std::error_code error;
  fs::create_directories(to, error);
  throw_if_version_io_failed(error, "create", to);
  for (const fs::directory_entry& entry : fs::directory_iterator(from)) {
    fs::create_hard_link(model::resolved_path(entry.path()), to / entry.path().filename(), error);
    if (!error) continue;
    OutputFile copy(to / entry.path().filename());
    copy.write(MappedFile(entry.path()).bytes());
    copy.finish();
  }
  sync_directory(to);
  sync_directory(to.parent_path());
}

/// Reads the history, or returns an empty one if it is damaged. This is for callers that are about to rewrite it.
model::History read_history_or_empty(const fs::path& directory) {
  try {
    return model::read_history(directory);
  } catch (const Error& error) {
    if (error.code() != ErrorCode::kCorrupt) throw;
    return {};
  }
}

model::History without_removed_versions(const fs::path& directory, model::History history) {
  const std::vector<std::string> names = version_names(directory);
  std::erase_if(history, [&](const std::string& name) { return !std::ranges::binary_search(names, name); });
  return history;
}

/// Stores the history that `next` returns, and returns its first name, which is the new current version. On S3, that
/// version may be removed concurrently. Each operation checks for the other's change after making its own, so at least
/// one of them notices and undoes its change.
std::string switch_version(const fs::path& directory, const std::function<model::History()>& next) {
  model::History before;
  model::History after;
  model::change_history(directory, [&] {
    before = read_history_or_empty(directory);
    return after = next();
  });
  if (!storage::is_remote(directory) || !without_removed_versions(directory, {after.front()}).empty())
    return after.front();
  model::change_history(directory, [&] {
    return read_history_or_empty(directory) == after ? std::optional(without_removed_versions(directory, before))
                                                     : std::nullopt;
  });
  throw Error(ErrorCode::kIo, fmt::format("version {} was removed in the meantime", after.front()), directory.string());
}

model::History history_with_current(const fs::path& directory, const std::string& name) {
  model::History history = without_removed_versions(directory, read_history_or_empty(directory));
  std::erase(history, name);
  history.insert(history.begin(), name);
  return history;
}

/// Removes a version on S3, unless it concurrently becomes current. See `switch_version`.
void remove_remote_version(const fs::path& directory, const fs::path& folder) {
  storage::withdraw_directory(folder, model::kModelFiles, [&] {
    const model::History history = read_history_or_empty(directory);
    if (history.empty() || history.front() != folder.filename()) return;
    throw Error(ErrorCode::kIo, fmt::format("version {} has become current, so it was not removed", history.front()),
                directory.string());
  });
}

/// Erases `name` from the history before a new version takes it, so that the new version is not mistaken for a removed
/// one that was once current. Removal itself does not update the history, so that it works on a full disk.
void forget_version(const fs::path& directory, const std::string& name) {
  model::change_history(directory, [&]() -> std::optional<model::History> {
    model::History history = read_history_or_empty(directory);
    // If `name` is the current version, clear the whole history, so that no earlier version silently becomes current.
    if (!history.empty() && history.front() == name) history = {name};
    if (std::erase(history, name) == 0 || find_version_ignoring_case(directory, name)) return std::nullopt;
    return history;
  });
}

bool has_history(const fs::path& directory) {
  return storage::is_file(directory / model::kCurrentVersionFile);
}

void require_no_history(const fs::path& directory) {
  if (has_history(directory)) throw Error(ErrorCode::kIo, "another run has added versions", directory.string());
}

/// Copies the plain model in `contents` to the version "untagged". Returns false if the model has been replaced
/// meanwhile, because the copy could then displace another run's copy of the newer model.
bool copy_plain_model(const fs::path& directory, const fs::path& contents) {
  const auto is_replaced = [&] { return storage::resolve_contents(directory) != contents; };
  try {
    storage::publish_directory(contents, directory / model::kVersionsFolder / kUntagged, [&] {
      if (is_replaced()) throw Error(ErrorCode::kIo, "another run has replaced the model", directory.string());
      // Check for a history last, because the pointer to the plain model's files is removed once a history exists.
      require_no_history(directory);
    });
    return true;
  } catch (const Error&) {
    storage::forget_listings();
    if (has_history(directory) || !is_replaced()) throw;
    return false;
  }
}

/// Converts a model directory on S3 to a directory of versions. Readers see the plain model until the history is
/// written, and its copy afterward. If several runs convert at once, the one that writes the history completes the
/// conversion. A writer of a plain model checks for a history after publishing, and this function checks for a newer
/// plain model after writing the history, so one of them notices the other.
void begin_remote_versions(const fs::path& directory) {
  const fs::path untagged = directory / model::kVersionsFolder / kUntagged;
  try {
    require_replaceable(directory, model::kModelFiles);
    model::change_history(directory, [&] {
      model::History history;
      for (fs::path copied; copied != storage::resolve_contents(directory); storage::forget_listings()) {
        copied = storage::resolve_contents(directory);
        if (is_model(copied) && copy_plain_model(directory, copied)) history = {kUntagged};
      }
      require_no_history(directory);
      return history;
    });
  } catch (const Error&) {
    if (has_history(directory)) return;
    throw;
  }
  // Another run may have replaced the plain model after it was copied and before the history was written. Compare the
  // manifests, and copy it again if they differ.
  if (const fs::path latest = storage::resolve_contents(directory); latest != directory) {
    const fs::path of_copy = storage::resolve_contents(untagged) / model::kManifestName;
    if (!storage::is_file(of_copy) || read_file(of_copy) != read_file(latest / model::kManifestName))
      storage::publish_directory(latest, untagged);
  }
  storage::unpublish_directory(directory, model::kModelFiles);
}

/// Moves `staged` to the version `name`. Returns false if another run has taken the name meanwhile, which can happen
/// only on S3.
bool move_into_place(const fs::path& staged, const fs::path& directory, const std::string& name) {
  const fs::path version = directory / model::kVersionsFolder / name;
  if (storage::is_remote(version)) {
    bool is_taken = false;
    try {
      storage::publish_directory(staged, version, [&] {
        is_taken = find_version_ignoring_case(directory, name).has_value();
        if (is_taken) throw Error(ErrorCode::kBadInput, "the version exists", version.string());
      });
    } catch (const Error&) {
      if (is_taken) return false;
      throw;
    }
    storage::remove_tree(staged);
    return true;
  }
  std::error_code error;
  fs::create_directory(version.parent_path(), error);
  throw_if_version_io_failed(error, "create", version.parent_path());
  fs::rename(staged, version, error);
  throw_if_version_io_failed(error, "move into place", version);
  return true;
}

}  // namespace

fs::path model::resolved_path(const fs::path& path) {
  if (storage::is_remote(path)) return storage::normalize_path(path);
  std::error_code error;
  fs::path real = fs::weakly_canonical(path, error);
  if (error) real = path;
  return real.has_filename() ? real : real.parent_path();
}

fs::path model::replacement_lock_path(const fs::path& directory) {
  const fs::path real = resolved_path(directory);
  return real.parent_path() / ("." + real.filename().string() + kLockFileName);
}

fs::path model::version_lock_path(const fs::path& directory) {
  return directory / kLockFileName;
}

void model::require_no_versions(const fs::path& path) {
  require_outside_versions(path);
  if (!has_versions(path)) return;
  throw Error(
      ErrorCode::kBadInput,
      fmt::format(
          "the directory contains model versions, which an untagged model would replace; write to another path, or {}",
          kHowToTag),
      path.string());
}

fs::path model::begin_version(const ModelTarget& target) {
  const fs::path& directory = target.directory;
  require_version_name(target.tag);
  require_outside_versions(directory);
  const LockFile turn(replacement_lock_path(directory));
  if (has_versions(directory)) return directory / kIncomingVersion;
  if (storage::is_remote(directory)) {
    begin_remote_versions(directory);
    return directory / kIncomingVersion;
  }
  // Build the new directory beside the plain model and exchange the two atomically, so that readers see no intermediate
  // state.
  StagedDirectory staged(directory, kModelFiles);
  History history;
  if (fs::exists(directory) && !fs::is_empty(directory)) {
    duplicate_model_files(directory, staged.path() / kVersionsFolder / kUntagged);
    history.emplace_back(kUntagged);
  }
  write_history(staged.path(), history);
  staged.commit();
  return directory / kIncomingVersion;
}

void model::commit_version(const fs::path& staged, const ModelTarget& target,
                           const std::function<void()>& require_current) {
  const fs::path& directory = target.directory;
  const fs::path versions = directory / kVersionsFolder;
  // A new version takes the place of the current one, so it keeps that one's mode.
  if (const History history = storage::is_remote(directory) ? History() : read_history_or_empty(directory);
      !history.empty())
    storage::inherit_access_of_directory(versions / history.front(), staged);
  sync_directory(staged);
  std::string name;
  do {
    name = free_version_name(directory, target.tag);
    forget_version(directory, name);
  } while (!move_into_place(staged, directory, name));
  sync_directory(versions);
  sync_directory(directory);
  const std::string kept = "; the new model is kept as " + ModelTarget(directory, name, false).reference().string();
  if (name != target.tag) {
    throw Error(ErrorCode::kBadInput,
                fmt::format("version {} was created by another run in the meantime{} and is not the current version",
                            target.tag, kept),
                directory.string())
        .because(ErrorReason::kOutputKept);
  }
  if (!target.becomes_current) return;
  try {
    switch_version(directory, [&] {
      if (storage::is_remote(directory)) require_current();
      return history_with_current(directory, name);
    });
  } catch (const Error& failed) {
    if (failed.reason() == ErrorReason::kSuperseded) {
      remove_remote_version(directory, versions / name);
      throw;
    }
    throw Error(failed.code(), failed.message() + kept, failed.where()).because(ErrorReason::kOutputKept);
  }
}

void check_model_target(const ModelTarget& target) {
  const storage::ListingCache listings;
  const fs::path& directory = target.directory;
  if (target.tag.empty()) {
    check_model_target(directory);
    return;
  }
  require_version_name(target.tag);
  try {
    check_model_target(directory);
  } catch (const std::exception&) {
    storage::forget_listings();
    // Look for versions only after the failure, because another run may be converting the directory to versions right
    // now.
    if (!has_versions(directory)) throw;
    (void)current_version(directory);
  }
  const std::optional<std::string> taken = find_version_ignoring_case(directory, target.tag);
  if (!taken) return;
  if (has_versions(directory) && current_version(directory) == taken) {
    throw Error(
        ErrorCode::kBadInput,
        fmt::format("version {} already exists and is the current version; choose another tag (output.tag)", *taken),
        directory.string());
  }
  throw Error(
      ErrorCode::kBadInput,
      has_versions(directory)
          ? fmt::format("version {0} already exists; choose another tag (output.tag), or remove it with `concerto "
                        "versions {1} remove {0}`",
                        *taken, directory.string())
          : fmt::format("the existing untagged model will become version {}; choose another tag (output.tag)", *taken),
      directory.string());
}

std::string free_version_name(const fs::path& directory, const std::string& wanted) {
  for (unsigned number = 1;; ++number) {
    const std::string end = number == 1 && wanted.size() <= kLongestVersionName ? "" : fmt::format("-{}", number);
    std::string name = wanted.substr(0, kLongestVersionName - end.size()) + end;
    if (!find_version_ignoring_case(directory, name)) return name;
  }
}

void use_version(const fs::path& directory, const std::string& name) {
  model::require_versions(directory);
  const LockFile turn(model::version_lock_path(directory));
  const fs::path folder = version_folder(directory, name);
  verify_model(folder);
  switch_version(directory, [&] {
    return history_with_current(directory, version_folder(directory, folder.filename()).filename());
  });
}

std::string use_earlier_version(const fs::path& directory) {
  model::require_versions(directory);
  const LockFile turn(model::version_lock_path(directory));
  return switch_version(directory, [&] {
    model::History history = model::read_history(directory);
    if (!history.empty()) history.erase(history.begin());
    history = without_removed_versions(directory, history);
    if (history.empty()) {
      throw Error(
          ErrorCode::kBadInput,
          fmt::format(
              "there is no previous version to go back to; select a version with `concerto versions {} use NAME`",
              directory.string()),
          directory.string());
    }
    verify_model(version_folder(directory, history.front()));
    return history;
  });
}

void remove_versions(const fs::path& directory, const std::vector<std::string>& names) {
  model::require_versions(directory);
  const LockFile turn(model::version_lock_path(directory));
  const std::optional<std::string> current = current_version(directory);
  std::vector<fs::path> folders;
  for (const std::string& name : names) {
    const fs::path folder = version_folder(directory, name);
    std::error_code not_local;
    if (current &&
        (folder.filename() == *current || fs::equivalent(folder, version_folder(directory, *current), not_local))) {
      throw Error(
          ErrorCode::kBadInput,
          fmt::format("cannot remove {} because it is the current version; first run `concerto versions {} use NAME`",
                      *current, directory.string()),
          directory.string());
    }
    for (const fs::path& place : {folder, storage::resolve_contents(folder)}) {
      for (const storage::Entry& entry : storage::list(place)) {
        if (std::ranges::count(model::kModelFiles, entry.name) > 0 || storage::is_publishing_metadata_name(entry.name))
          continue;
        throw Error(ErrorCode::kBadInput,
                    "file is not part of the model; move it elsewhere before removing the version",
                    (place / entry.name).string());
      }
    }
    if (std::ranges::count(folders, folder) == 0) folders.push_back(folder);
  }
  if (storage::is_remote(directory)) {
    for (const fs::path& folder : folders) remove_remote_version(directory, folder);
    return;
  }
  const fs::path removed = directory / kRemovedVersion;
  std::error_code error;
  fs::remove_all(removed, error);
  for (const fs::path& folder : folders) {
    fs::rename(folder, removed, error);  // Rename first, so that a half-removed version never has its name.
    throw_if_version_io_failed(error, "remove", folder);
    sync_directory(folder.parent_path());
    fs::remove_all(removed, error);
    throw_if_version_io_failed(error, "remove", removed);
  }
}

std::vector<fs::path> remove_abandoned_versions(const fs::path& directory) {
  model::require_versions(directory);
  std::vector<fs::path> removed = remove_abandoned(directory / kIncomingVersion);
  const LockFile turn(model::version_lock_path(directory));
  std::error_code error;
  if (fs::remove_all(directory / kRemovedVersion, error) > 0 && !error) removed.push_back(directory / kRemovedVersion);
  return removed;
}

}  // namespace concerto
