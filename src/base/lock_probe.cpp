// Implements `stays_locked` by polling, because flock has no timeout.
#include "concerto/base/lock_probe.hpp"

#include <thread>

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

namespace concerto {

bool stays_locked(const std::filesystem::path& path, std::chrono::milliseconds patience) {
  const int file = ::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
  if (file < 0) return false;
  const auto is_held = [file] { return ::flock(file, LOCK_SH | LOCK_NB) != 0; };
  const auto end = std::chrono::steady_clock::now() + patience;
  while (is_held() && std::chrono::steady_clock::now() < end) std::this_thread::sleep_for(std::chrono::milliseconds(5));
  const bool stays = is_held();
  ::close(file);
  return stays;
}

}  // namespace concerto
