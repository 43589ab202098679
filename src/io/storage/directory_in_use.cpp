// Locks the directory itself, so that no lock file is left behind. A change of the encryption key holds a flock. A
// training run that uses the directory holds an fcntl record lock instead, because a flock would prevent the run's old
// model from being removed as abandoned.
#include "io/storage/directory_in_use.hpp"

#include <cerrno>
#include <chrono>
#include <thread>

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

namespace concerto::storage {
namespace {

struct flock lock_of_type(short type) {
  struct flock lock {};
  lock.l_type = type;
  return lock;
}

}  // namespace

DirectoryInUse::DirectoryInUse(const std::filesystem::path& directory)
    : descriptor_(::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)) {}

bool DirectoryInUse::is_blocked(int operation) const noexcept {
  return descriptor_ && ::flock(descriptor_.get(), operation | LOCK_NB) != 0 && errno == EWOULDBLOCK;
}

DirectoryInUse DirectoryInUse::lock_shared(const std::filesystem::path& directory) {
  DirectoryInUse use(directory);
  struct flock mark = lock_of_type(F_RDLCK);
  (void)::fcntl(use.descriptor_.get(), F_OFD_SETLK, &mark);
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(3);
  while (use.is_blocked(LOCK_SH) && std::chrono::steady_clock::now() < end)
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  (void)::flock(use.descriptor_.get(), LOCK_UN);
  return use;
}

std::optional<DirectoryInUse> DirectoryInUse::try_lock_exclusive(const std::filesystem::path& directory) {
  DirectoryInUse use(directory);
  struct flock mark = lock_of_type(F_WRLCK);
  if (use.is_blocked(LOCK_EX) || (::fcntl(use.descriptor_.get(), F_OFD_GETLK, &mark) == 0 && mark.l_type != F_UNLCK))
    return std::nullopt;
  return use;
}

}  // namespace concerto::storage
