// Implements `stays_locked` by polling, because flock has no timeout.
#include "io/lock_probe.hpp"

#include <thread>

#include <fcntl.h>
#include <sys/file.h>
#include <unistd.h>

#include "base/system/descriptor.hpp"

namespace concerto {

bool stays_locked(const std::filesystem::path& path, std::chrono::milliseconds patience) {
  const Descriptor file(::open(path.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!file) return false;
  const auto is_held = [&file] { return ::flock(file.get(), LOCK_SH | LOCK_NB) != 0; };
  const auto end = std::chrono::steady_clock::now() + patience;
  while (is_held() && std::chrono::steady_clock::now() < end) std::this_thread::sleep_for(std::chrono::milliseconds(5));
  return is_held();
}

}  // namespace concerto
