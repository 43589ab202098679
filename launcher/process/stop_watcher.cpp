// A thread polls a signalfd but never reads from it, so the signals stay pending.
#include "process/stop_watcher.hpp"

#include <array>
#include <csignal>
#include <utility>

#include <poll.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

namespace concerto {

bool is_sigterm_pending() noexcept {
  sigset_t pending;
  return sigpending(&pending) == 0 && sigismember(&pending, SIGTERM) == 1;
}

StopWatcher::StopWatcher(const Descriptor& guard, ExitOptions ending)
    : guard_(guard.get()), dismissed_(eventfd(0, EFD_CLOEXEC)) {
  sigset_t set;
  sigemptyset(&set);
  for (const int number : {SIGINT, SIGTERM, SIGHUP}) sigaddset(&set, number);
  signals_ = Descriptor(signalfd(-1, &set, SFD_CLOEXEC));
  if (!signals_ || !dismissed_) throw io_error("create a file descriptor for signals", "launcher");
  thread_ = std::thread([this, how = std::move(ending)] { watch(how); });
}

bool StopWatcher::is_stopped_within(std::chrono::milliseconds limit) const {
  std::array<pollfd, 2> waits{{{signals_.get(), POLLIN, 0}, {guard_, POLLIN, 0}}};
  return poll(waits.data(), waits.size(), static_cast<int>(limit.count())) > 0;
}

void StopWatcher::stop_watching() noexcept {
  if (!thread_.joinable()) return;
  eventfd_write(dismissed_.get(), 1);
  thread_.join();
}

void StopWatcher::watch(const ExitOptions& ending) const {
  std::array<pollfd, 3> waits{{{dismissed_.get(), POLLIN, 0}, {signals_.get(), POLLIN, 0}, {guard_, POLLIN, 0}}};
  for (bool is_woken = ending.is_already_requested; !is_woken;) is_woken = poll(waits.data(), waits.size(), -1) > 0;
  if (poll(waits.data(), 1, static_cast<int>(ending.delay.count())) > 0) return;
  [[maybe_unused]] const ssize_t count = write(STDERR_FILENO, ending.line.data(), ending.line.size());
  _exit(ending.fails_on_sigterm && is_sigterm_pending() ? 128 + SIGTERM : ending.status);
}

}  // namespace concerto
