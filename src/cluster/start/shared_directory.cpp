// See shared_directory.hpp. Readers share a lock on the file beside the directory. Filling and removing take it alone.
#include "cluster/start/shared_directory.hpp"

#include <chrono>
#include <random>
#include <system_error>
#include <thread>
#include <utility>

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

namespace concerto {
namespace {

constexpr const char* kLockSuffix = ".lock";
constexpr const char* kFilledMark = "filled";

std::string lock_file_of(const std::filesystem::path& directory) {
  return directory.string() + kLockSuffix;
}

/// False also if the file has been removed since it was opened.
bool try_lock(int descriptor, int kind, const std::filesystem::path& directory) {
  struct stat held {};
  struct stat named {};
  return flock(descriptor, kind | LOCK_NB) == 0 && fstat(descriptor, &held) == 0 &&
         stat(lock_file_of(directory).c_str(), &named) == 0 && held.st_ino == named.st_ino;
}

void close_and_remove_if_unused(int descriptor, const std::filesystem::path& directory) {
  if (descriptor < 0) return;
  if (try_lock(descriptor, LOCK_EX, directory)) {
    std::error_code ignored;
    std::filesystem::remove(directory / kFilledMark, ignored);
    std::filesystem::remove_all(directory, ignored);
    unlink(lock_file_of(directory).c_str());
  }
  close(descriptor);
}

void remove_abandoned_of(const std::filesystem::path& own, const std::string& family) {
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator(own.parent_path(), ignored)) {
    const std::filesystem::path directory = std::filesystem::path(entry.path()).replace_extension();
    if (entry.path().extension() != kLockSuffix || directory == own ||
        !directory.filename().string().starts_with(family + "-"))
      continue;
    close_and_remove_if_unused(open(entry.path().c_str(), O_RDWR | O_CLOEXEC | O_NOFOLLOW), directory);
  }
}

}  // namespace

SharedDirectory::SharedDirectory(const std::filesystem::path& folder, const std::string& family, const std::string& key,
                                 const Fill& fill, const std::stop_token& stop)
    : path_(folder / (family + "-" + key)) {
  remove_abandoned_of(path_, family);
  std::random_device random;  // Processes that try at the same moment keep each other out.
  try {
    while (!try_to_use(fill)) {
      close(std::exchange(lock_, -1));
      if (stop.stop_requested()) throw Error(ErrorCode::kCancelled, "stopped while loading data; nothing was saved");
      std::this_thread::sleep_for(std::chrono::milliseconds(5 + random() % 20));
    }
  } catch (const std::exception&) {
    close_and_remove_if_unused(lock_, path_);
    throw;
  }
}

bool SharedDirectory::try_to_use(const Fill& fill) {
  const std::string file = lock_file_of(path_);
  lock_ = open(file.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600);
  if (lock_ < 0) throw io_error("create", file);
  if (flock(lock_, LOCK_SH | LOCK_NB) != 0 && errno != EWOULDBLOCK) throw io_error("lock", file);
  const auto is_filled = [this] { return access((path_ / kFilledMark).c_str(), F_OK) == 0; };
  if (try_lock(lock_, LOCK_SH, path_) && is_filled()) return true;
  if (!try_lock(lock_, LOCK_EX, path_)) return false;
  if (!is_filled()) {
    std::error_code ignored;
    std::filesystem::remove_all(path_, ignored);
    if (mkdir(path_.c_str(), 0700) != 0) throw io_error("create", path_.string());
    fill(path_);
    write_file(path_ / kFilledMark, "");
  }
  return try_lock(lock_, LOCK_SH, path_) && is_filled();
}

SharedDirectory::~SharedDirectory() {
  close_and_remove_if_unused(lock_, path_);
}

}  // namespace concerto
