// flock on a directory, which leaves no file behind.
#include "base/storage/directory_in_use.hpp"

#include <cerrno>
#include <chrono>
#include <thread>

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

namespace concerto::storage {

DirectoryInUse::DirectoryInUse(const std::filesystem::path& directory)
    : descriptor_(::open(directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)) {}

DirectoryInUse::~DirectoryInUse() {
  if (descriptor_ >= 0) ::close(descriptor_);
}

bool DirectoryInUse::is_blocked(int operation) const noexcept {
  return descriptor_ >= 0 && ::flock(descriptor_, operation | LOCK_NB) != 0 && errno == EWOULDBLOCK;
}

DirectoryInUse DirectoryInUse::by_run(const std::filesystem::path& directory) {
  DirectoryInUse use(directory);
  const auto end = std::chrono::steady_clock::now() + std::chrono::seconds(3);
  while (use.is_blocked(LOCK_SH) && std::chrono::steady_clock::now() < end)
    std::this_thread::sleep_for(std::chrono::milliseconds(10));
  return use;
}

std::optional<DirectoryInUse> DirectoryInUse::exclusively(const std::filesystem::path& directory) {
  DirectoryInUse use(directory);
  return use.is_blocked(LOCK_EX) ? std::nullopt : std::optional(std::move(use));
}

}  // namespace concerto::storage
