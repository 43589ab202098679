// Lists the versions of a model directory, and resolves paths to versions. version_changes.cpp modifies them.
#include "concerto/model/versions.hpp"

#include <algorithm>
#include <cstdint>
#include <span>
#include <system_error>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/checksum.hpp"
#include "io/storage/listing_cache.hpp"
#include "io/storage/object_writing.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/storage/storage.hpp"
#include "model/manifest.hpp"
#include "model/version_files.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

/// Formats the history as one name per line, followed by a checksum line that is not a valid name. Without the
/// checksum, a flipped bit could turn v3 into v2.
std::string history_text(const model::History& history) {
  std::string text;
  for (const std::string& name : history) text += name + '\n';
  return text + "# concerto-versions 1 " + checksum_text(checksum(std::as_bytes(std::span(text)))) + '\n';
}

Error history_file_error(const fs::path& directory, const std::string& problem) {
  return {ErrorCode::kCorrupt,
          fmt::format("{}; set the current version again with `concerto versions {} use NAME`", problem,
                      directory.string()),
          (directory / model::kCurrentVersionFile).string()};
}

bool has_manifest(const fs::path& folder) {
  return storage::is_file(storage::resolve_contents(folder) / model::kManifestName);
}

bool version_exists(const fs::path& directory, const std::string& name) {
  if (!is_version_name(name)) return false;
  const fs::path folder = directory / model::kVersionsFolder / name;
  if (!storage::is_remote(folder)) return storage::is_folder(folder);
  return storage::is_published(folder) || has_manifest(folder);  // Without either, the version is still being uploaded.
}

/// Lists the versions for an error message, as "available: a, b, c". If there are many, only the last few are named.
std::string format_available_versions(const fs::path& directory) {
  constexpr std::size_t kMostNamed = 8;
  const std::vector<std::string> names = version_names(directory);
  if (names.empty()) return "available: none";
  const auto named = std::span(names).last(std::min(names.size(), kMostNamed));
  return fmt::format("available: {}{}", fmt::join(named, ", "),
                     names.size() > kMostNamed ? fmt::format(" and {} more", names.size() - kMostNamed) : "");
}

}  // namespace

model::History model::read_history(const fs::path& directory) {
  constexpr std::uintmax_t kMostBytes = std::uintmax_t{1} << 26U;
  const fs::path file = directory / kCurrentVersionFile;
  const storage::Entry entry = storage::status(file);
  if (entry.kind != storage::Kind::kFile) throw history_file_error(directory, "file is missing");
  const std::string text = entry.size <= kMostBytes ? read_file(file) : "";
  History history;
  for (std::size_t at = 0; at < text.size();) {
    std::string line = text.substr(at, text.find('\n', at) - at);
    if (!is_version_name(line)) break;
    at += line.size() + 1;
    history.push_back(std::move(line));
  }
  if (text != history_text(history))
    throw history_file_error(directory, "file is corrupt: its checksum does not match");
  return history;
}

void model::write_history(const fs::path& directory, const History& history) {
  write_file(directory / kCurrentVersionFile, history_text(history));
}

void model::change_history(const fs::path& directory, const std::function<std::optional<History>()>& next) {
  storage::update_file_atomically(directory / kCurrentVersionFile, [&] {
    const std::optional<History> history = next();
    return history ? std::optional(history_text(*history)) : std::nullopt;
  });
}

void model::require_versions(const fs::path& directory) {
  if (has_versions(directory)) return;
  throw Error(ErrorCode::kBadInput,
              storage::is_present(directory)
                  ? "the model has no versions; train with output.tag = \"NAME\" to create one"
                  : "no such model",
              directory.string());
}

fs::path version_folder(const fs::path& directory, const std::string& name) {
  model::require_versions(directory);
  if (name == "current") {
    if (const auto current = current_version(directory)) return directory / model::kVersionsFolder / *current;
    throw Error(
        ErrorCode::kBadInput,
        fmt::format(
            "the model has no current version ({1}); specify one as {0}@NAME, or run `concerto versions {0} use NAME`",
            directory.string(), format_available_versions(directory)),
        directory.string());
  }
  if (version_exists(directory, name)) return directory / model::kVersionsFolder / name;
  throw Error(ErrorCode::kBadInput, fmt::format("no version named {} ({})", name, format_available_versions(directory)),
              directory.string());
}

fs::path ModelTarget::reference() const {
  if (tag.empty()) return directory;
  return (directory.has_filename() ? directory : directory.parent_path()).string() + "@" + tag;
}

bool has_versions(const fs::path& directory) {
  if (directory.empty()) return false;
  const fs::path pointer = directory / model::kCurrentVersionFile;
  if (storage::is_remote(pointer) ? storage::is_file(pointer) : storage::is_present(pointer)) return true;
  if (has_manifest(directory)) return false;
  const bool has_any = std::ranges::any_of(version_names(directory), [&](const std::string& name) {
    return has_manifest(directory / model::kVersionsFolder / name);
  });
  // Another writer may have added the history file since the check above, so drop the cached listings.
  if (has_any) storage::forget_listings();
  return has_any;
}

ModelReference split_reference(const fs::path& path) {
  const std::string text = (path.has_filename() ? path : path.parent_path()).string();
  const std::size_t at = text.find_last_of("@/");
  if (at == std::string::npos || text[at] != '@' || at + 1 == text.size()) return {path, {}};
  std::error_code ignored;
  if (fs::is_symlink(text, ignored) || storage::is_present(text) || !storage::is_folder(text.substr(0, at)))
    return {path, {}};
  return {text.substr(0, at), text.substr(at + 1)};
}

fs::path model_folder(const fs::path& path) {
  const storage::ListingCache listings;
  const ModelReference named = split_reference(path);
  if (!has_versions(named.directory)) return path;
  return version_folder(named.directory, named.version.empty() ? "current" : named.version);
}

std::vector<std::string> version_names(const fs::path& directory) {
  const storage::ListingCache listings;
  std::vector<std::string> names;
  const fs::path folder = directory / model::kVersionsFolder;
  if (!storage::is_folder(folder)) return names;  // Object stores have no empty folders.
  // On S3, this listing is cached, and also answers the `version_exists` calls in the loop.
  for (storage::Entry& entry : storage::list(folder, storage::is_remote(folder))) {
    if (version_exists(directory, entry.name)) names.push_back(std::move(entry.name));
  }
  return names;
}

std::optional<std::string> current_version(const fs::path& directory) {
  model::require_versions(directory);
  for (;;) {
    const model::History history = model::read_history(directory);
    if (history.empty()) return std::nullopt;
    if (version_exists(directory, history.front())) return history.front();
    // Between the two reads, another version may have become current and this one may have been removed.
    storage::forget_listings();
    if (model::read_history(directory) != history || version_exists(directory, history.front())) continue;
    throw history_file_error(directory, fmt::format("the current version, {}, does not exist", history.front()));
  }
}

}  // namespace concerto
