// Implements `LockFile` with flock on a file that the holder removes when it unlocks.
#include "io/lock_file.hpp"

#include <cerrno>
#include <thread>
#include <utility>

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/progress/activity.hpp"
#include "base/system/descriptor.hpp"

namespace concerto {

LockFile::LockFile(std::filesystem::path path, std::optional<std::chrono::milliseconds> patience)
    : path_(std::move(path)) {
  const auto begin = std::chrono::steady_clock::now();
  constexpr int kFlags = O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
  for (;;) {
    // NFS can lock a file only if it is open for writing. However, another user's file may be read-only for us.
    descriptor_ = ::open(path_.c_str(), O_RDWR | kFlags, 0666);
    if (descriptor_ < 0) descriptor_ = ::open(path_.c_str(), O_RDONLY | kFlags, 0666);
    if (descriptor_ < 0) return;
    const OpaqueWait wait;
    while (::flock(descriptor_, patience ? LOCK_EX | LOCK_NB : LOCK_EX) != 0) {
      if (errno == ESTALE) break;
      if (errno == EINTR) continue;
      if (errno != EWOULDBLOCK || !patience) return;
      if (std::chrono::steady_clock::now() - begin >= *patience) {
        ::close(std::exchange(descriptor_, -1));  // The file belongs to the holder.
        return;
      }
      std::this_thread::sleep_for(std::chrono::milliseconds(5));
    }
    struct stat held {};
    struct stat there {};
    if (::fstat(descriptor_, &held) == 0 && ::stat(path_.c_str(), &there) == 0 && held.st_ino == there.st_ino) return;
    ::close(descriptor_);  // The previous holder removed the file, so try again.
  }
}

LockFile::~LockFile() {
  if (descriptor_ < 0) return;
  ::unlink(path_.c_str());
  (void)::flock(descriptor_, LOCK_UN);  // Unlock explicitly, because a forked child may share the descriptor.
  ::close(descriptor_);
}

// It polls, because flock has no timeout.
bool stays_locked(const std::filesystem::path& path, std::chrono::milliseconds patience) {
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!file) return false;
  const auto is_held = [&file] { return ::flock(file.get(), LOCK_SH | LOCK_NB) != 0; };
  const auto end = std::chrono::steady_clock::now() + patience;
  while (is_held() && std::chrono::steady_clock::now() < end) std::this_thread::sleep_for(std::chrono::milliseconds(5));
  return is_held();
}

}  // namespace concerto
