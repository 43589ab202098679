// `concerto key new|show|change`: creates, identifies and rotates the keys for encryption at rest.
#include <algorithm>
#include <deque>
#include <filesystem>
#include <map>
#include <optional>
#include <set>

#include <fmt/format.h>

#include "concerto/base/error.hpp"
#include "concerto/model/versions.hpp"

#include "base/checksum.hpp"
#include "cli/commands/access/access.hpp"
#include "events/event_store.hpp"
#include "io/encryption/secret_file.hpp"
#include "io/encryption/stored_file.hpp"
#include "io/folder.hpp"
#include "io/storage/directory_in_use.hpp"
#include "io/storage/storage.hpp"
#include "model/snapshot/snapshot.hpp"
#include "table/text/text_fields.hpp"

namespace concerto {
namespace {

/// Lists the data files of the models, versions, checkpoints or prepared data under a folder. Skips pointer files, and
/// hidden entries other than ".parts", because those are being written or deleted.
std::vector<std::filesystem::path> stored_files_under(const std::string& folder) {
  if (!storage::is_folder(folder)) {
    throw Error(ErrorCode::kBadInput, "not a directory; pass a model, a prepared directory or a checkpoint directory",
                folder);
  }
  std::vector<std::filesystem::path> files;
  const auto is_hidden = [](const std::filesystem::path& name) {
    return name.native().starts_with('.') && name != ".parts";
  };
  const auto is_pointer = [](const std::filesystem::path& name) {
    return name == "current_version" || name == "concerto.pointer";
  };
  if (storage::is_remote(folder)) {
    for (const storage::Entry& entry : storage::list(folder, true)) {
      const std::filesystem::path name = entry.name;
      if (entry.kind == storage::Kind::kFile && !is_pointer(name.filename()) && std::ranges::none_of(name, is_hidden))
        files.push_back(folder / name);
    }
    return files;
  }
  for (std::filesystem::recursive_directory_iterator at(folder), end; at != end; ++at) {
    const std::filesystem::path name = at->path().filename();
    if (is_hidden(name)) {
      at.disable_recursion_pending();
    } else if (at->is_regular_file() && !is_pointer(name)) {
      files.push_back(at->path());
    }
  }
  std::ranges::sort(files);
  return files;
}

void make_key_file(const std::string& file, Console& console) {
  storage::require_local(file, "a key cannot be kept", "name a local file");
  write_secret_file(file, AtRestKey::draw_text());
  console.begin_summary();
  if (console.is_quiet) return;
  console.out << fmt::format(
      "{} contains the key {}. Back it up: without the key, encrypted data cannot be recovered.\n", file,
      checksum_text(AtRestKey::read(file)->id()));
}

void show_keys(const std::string& path, Console& console) {
  if (std::error_code unknown; std::filesystem::is_regular_file(path, unknown) && !is_encrypted(path)) {
    console.out << fmt::format("{}: contains the key {}\n", path, checksum_text(AtRestKey::read(path)->id()));
    return;
  }
  std::map<std::string, std::size_t> counts;
  for (const std::filesystem::path& file : stored_files_under(path)) {
    std::string keys;
    for (const std::uint64_t id : key_ids_of(file))
      keys += (keys.empty() ? "encrypted under the key " : " or ") + checksum_text(id);
    ++counts[keys.empty() ? "NOT encrypted" : keys];
  }
  if (counts.empty()) console.out << path << ": no files\n";
  for (const auto& [keys, count] : counts)
    console.out << fmt::format("{}: {} {}\n", path, data::counted(count, "file"), keys);
}

/// Locks directories for its lifetime, and throws if a training run is using one of them.
class DirectoryLocks {
 public:
  /// Locks `path` and the directories in it. It may be one checkpoint or one version of a model, so the enclosing
  /// checkpoint or model directory is locked too.
  void add(const std::filesystem::path& path) {
    const std::filesystem::path directory = std::filesystem::canonical(path);
    const std::filesystem::path parent = directory.parent_path();
    if (!list_snapshots(parent).empty()) lock_directory(parent, true);
    for (const std::filesystem::path& above : {parent, parent.parent_path()}) {
      if (has_versions(above)) lock_directory(above, false);
    }
    add_tree(directory);
  }

 private:
  /// Locks a directory before its subdirectories, because a training run adds and removes entries in a directory that
  /// it holds.
  void add_tree(const std::filesystem::path& directory) {
    const bool has_checkpoints = !list_snapshots(directory).empty();
    lock_directory(directory, has_checkpoints);
    if (has_checkpoints) return;
    for (const std::filesystem::directory_entry& entry : std::filesystem::directory_iterator(directory)) {
      const bool is_hidden = entry.path().filename().native().starts_with('.');
      if (entry.is_directory() && !entry.is_symlink() && !is_hidden) add_tree(entry.path());
    }
  }

  void lock_directory(const std::filesystem::path& directory, bool has_lock) {
    if (!seen_.insert(directory).second) return;
    const bool is_free = has_lock
                             ? locks_.emplace_back(FolderLock::take(directory)).has_value()
                             : uses_.emplace_back(storage::DirectoryInUse::try_lock_exclusive(directory)).has_value();
    if (is_free) return;
    throw Error(ErrorCode::kBadInput,
                "a training run is using this directory; change the key when the run has ended. Nothing was changed",
                directory.string());
  }

  std::set<std::filesystem::path> seen_;
  std::deque<std::optional<FolderLock>> locks_;
  std::deque<std::optional<storage::DirectoryInUse>> uses_;
};

void change_keys(const KeyArguments& arguments, Console& console) {
  const SharedKey key = AtRestKey::read(arguments.to);
  std::vector<std::filesystem::path> encrypted;
  DirectoryLocks unused;
  std::deque<EventStore> stores;
  for (const std::string& path : arguments.paths) {
    if (is_event_store_address(path)) {
      stores.emplace_back(path);
      continue;
    }
    storage::require_local(path, "keys cannot be changed",
                           "download the directory, change its key, and upload it again");
    if (storage::is_folder(path)) unused.add(path);
    std::vector<std::filesystem::path> files = stored_files_under(path);
    std::erase_if(files, [](const std::filesystem::path& file) { return !is_encrypted(file); });
    if (files.empty()) {
      throw Error(ErrorCode::kBadInput,
                  "the directory contains no encrypted files; to encrypt it, run train or prepare again with the key",
                  path);
    }
    warn_of_unencrypted_files(path, console.log);
    encrypted.insert(encrypted.end(), files.begin(), files.end());
  }
  for (EventStore& store : stores) store.change_key(*key);
  change_key(encrypted, *key);
  console.begin_summary();
  if (!console.is_quiet)
    console.out << fmt::format("{} now encrypted under the key {}\n",
                               data::counted(encrypted.size() + stores.size(), "file"), checksum_text(key->id()));
}

}  // namespace

void warn_of_unencrypted_files(const std::string& folder, const Log& log) {
  const auto is_plain = [](const std::filesystem::path& file) { return !is_encrypted(file); };
  const auto plain = static_cast<std::size_t>(std::ranges::count_if(stored_files_under(folder), is_plain));
  if (plain > 0)
    log.warn(fmt::format("{} contains {} that will remain NOT encrypted", folder, data::counted(plain, "file")));
}

void run_key(const KeyArguments& arguments, Console& console) {
  const bool has_new_key = !arguments.to.empty();
  if (arguments.action == "new" && arguments.paths.size() == 1 && !has_new_key)
    return make_key_file(arguments.paths.front(), console);
  if (arguments.action == "change" && has_new_key) return change_keys(arguments, console);
  if (arguments.action != "show" || has_new_key) {
    throw Error(ErrorCode::kBadInput,
                "expected key new FILE, key show PATH... or key change PATH... --to KEY (see --help)", "command line");
  }
  for (const std::string& path : arguments.paths) show_keys(path, console);
}

}  // namespace concerto
