// Implements `SharedDirectory` with a lock file beside the directory. Readers hold a shared lock. Filling and removing
// the directory need an exclusive lock.
#include "cluster/start/shared_directory.hpp"

#include <chrono>
#include <random>
#include <system_error>
#include <thread>
#include <utility>
#include <vector>

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

namespace concerto {
namespace {

constexpr const char* kLockSuffix = ".lock";
constexpr const char* kFilledMark = "filled";
constexpr const char* kNamePrefix = ".concerto-data-";

std::string lock_file_of(const std::filesystem::path& directory) {
  return directory.string() + kLockSuffix;
}

/// Tries to lock the directory's lock file. Also returns false if the file is not open, or has been removed since it
/// was opened.
bool try_lock(const Descriptor& file, int kind, const std::filesystem::path& directory) {
  struct stat held {};
  struct stat named {};
  return file && flock(file.get(), kind | LOCK_NB) == 0 && fstat(file.get(), &held) == 0 &&
         stat(lock_file_of(directory).c_str(), &named) == 0 && held.st_ino == named.st_ino;
}

/// Returns the directories whose key begins with `key`, which are found through their lock files.
std::vector<std::filesystem::path> directories_in(const std::filesystem::path& folder, const std::string& key) {
  std::vector<std::filesystem::path> found;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(folder, error), end; !error && entry != end; entry.increment(error)) {
    std::filesystem::path path = entry->path();
    if (path.extension() == kLockSuffix && path.filename().string().starts_with(kNamePrefix + key))
      found.push_back(path.replace_extension());
  }
  return found;
}

void remove_unused_in(const std::filesystem::path& folder) {
  for (const std::filesystem::path& directory : directories_in(folder, "")) {
    const Descriptor lock(open(lock_file_of(directory).c_str(), O_RDWR | O_CLOEXEC | O_NOFOLLOW));
    if (!try_lock(lock, LOCK_EX, directory)) continue;
    std::error_code ignored;
    std::filesystem::remove(directory / kFilledMark, ignored);
    std::filesystem::remove_all(directory, ignored);
    unlink(lock_file_of(directory).c_str());
  }
}

}  // namespace

std::unique_ptr<SharedDirectory> SharedDirectory::find(const std::filesystem::path& folder, const std::string& key) {
  for (const std::filesystem::path& path : directories_in(folder, key)) {
    auto directory = std::make_unique<SharedDirectory>(path);
    if (directory->try_lock_shared(false) && directory->is_filled()) return directory;
  }
  remove_unused_in(folder);  // Free the disk space of unused directories.
  return nullptr;
}

std::unique_ptr<SharedDirectory> SharedDirectory::fill_or_await(const std::filesystem::path& folder,
                                                                const std::string& key, const Fill& fill,
                                                                const std::stop_token& stop) {
  auto directory = std::make_unique<SharedDirectory>(folder / (kNamePrefix + key));
  std::random_device random;  // Random delays keep processes from blocking each other in lockstep.
  while (!directory->try_to_use(fill)) {
    directory->lock_.reset();
    if (stop.stop_requested()) throw Error(ErrorCode::kCancelled, "stopped while loading data; nothing was saved");
    std::this_thread::sleep_for(std::chrono::milliseconds(5 + random() % 20));
  }
  return directory;
}

/// Every member creates a directory, and then uses the first of the members' directories that is visible in its file
/// system.
std::unique_ptr<SharedDirectory> SharedDirectory::make_for_team(const std::filesystem::path& folder,
                                                                const std::string& key, const data::Team& team) {
  const auto named = [&](std::uint64_t token) {
    return std::make_unique<SharedDirectory>(folder / fmt::format("{}{}-{:016x}", kNamePrefix, key, token));
  };
  std::random_device random;
  const std::uint64_t token = std::uint64_t{random()} << 32U | random();
  auto own = named(token);
  while (!own->try_lock_shared(true)) own->lock_.reset();
  if (mkdir(own->path_.c_str(), 0700) != 0) throw io_error("create", own->path_.string());
  own->creator_ = team.index();
  const std::vector<std::uint64_t> tokens = team.gather(token);
  std::size_t chosen = 0;
  std::unique_ptr<SharedDirectory> other;
  for (; chosen < team.index(); ++chosen) {
    other = named(tokens[chosen]);
    other->creator_ = chosen;
    if (other->try_lock_shared(false)) break;
  }
  const bool is_other_filled = team.gather(chosen)[chosen] == chosen && chosen != team.index();
  return is_other_filled ? std::move(other) : std::move(own);
}

bool SharedDirectory::try_lock_shared(bool creates) {
  const std::string file = lock_file_of(path_);
  lock_.reset(open(file.c_str(), O_RDWR | O_CLOEXEC | O_NOFOLLOW | (creates ? O_CREAT : 0), 0600));
  if (creates && !lock_) throw io_error("create", file);
  if (creates && flock(lock_.get(), LOCK_SH | LOCK_NB) != 0 && errno != EWOULDBLOCK) throw io_error("lock", file);
  return try_lock(lock_, LOCK_SH, path_);
}

bool SharedDirectory::is_filled() const {
  return access((path_ / kFilledMark).c_str(), F_OK) == 0;
}

void SharedDirectory::mark_filled() const {
  write_file(path_ / kFilledMark, "");
}

bool SharedDirectory::try_to_use(const Fill& fill) {
  if (try_lock_shared(true) && is_filled()) return true;
  if (!try_lock(lock_, LOCK_EX, path_)) return false;
  if (!is_filled()) {
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
    if (mkdir(path_.c_str(), 0700) != 0) throw io_error("create", path_.string());
    fill(path_);
    mark_filled();
  }
  return try_lock(lock_, LOCK_SH, path_) && is_filled();
}

SharedDirectory::~SharedDirectory() {
  if (!lock_) return;
  lock_.reset();
  remove_unused_in(path_.parent_path());
}

}  // namespace concerto
