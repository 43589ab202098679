// The guarding process: it waits, passes signals on, and cleans up.
#include "process/guard.hpp"

#include <array>
#include <cerrno>
#include <csignal>
#include <utility>

#include <fcntl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

#include "process/process_posix.hpp"

namespace concerto {
namespace {

constexpr int kCleaning_ms = 10'000;

sigset_t blocked_signals() {
  sigset_t set;
  sigemptyset(&set);
  for (const int number : {SIGINT, SIGTERM, SIGCHLD}) sigaddset(&set, number);
  struct sigaction present {};
  // As nohup asks: an ignored SIGHUP stays ignored.
  if (sigaction(SIGHUP, nullptr, &present) == 0 && present.sa_handler != SIG_IGN) sigaddset(&set, SIGHUP);  // NOLINT
  return set;
}

/// Polls for the end of the parent, because PR_SET_PDEATHSIG also fires when only the thread that started us ends.
int watch_over(pid_t launcher, const sigset_t& signals, const std::function<void(const char* line)>& report,
               pid_t parent, Descriptor lifeline) {
  constexpr timespec kParentCheck{.tv_sec = 0, .tv_nsec = 100'000'000};
  for (;;) {
    if (parent != 0 && getppid() != parent) lifeline.reset();
    siginfo_t info{};
    const int number = parent != 0 ? sigtimedwait(&signals, &info, &kParentCheck) : sigwaitinfo(&signals, &info);
    if (number < 0) continue;
    if (number != SIGCHLD) {
      kill(launcher, number);
      continue;
    }
    for (const DeadProcess& dead : collect_dead_children([](pid_t) {})) {
      if (dead.id != launcher) continue;
      if (dead.status.is_signal) report("the launcher was killed; killing its remaining processes");
      kill_descendants(kCleaning_ms);
      return dead.status.code();
    }
  }
}

}  // namespace

int run_guarded(const std::function<int(Descriptor guard)>& body, const std::function<void(const char* line)>& report,
                pid_t parent) {
  std::array<int, 2> ends{};
  if (pipe2(ends.data(), O_CLOEXEC) != 0) throw io_error("create a pipe", "launcher");
  Descriptor reading(ends[0]);
  Descriptor writing(ends[1]);
  const sigset_t signals = blocked_signals();
  sigprocmask(SIG_BLOCK, &signals, nullptr);
  become_subreaper();
  const pid_t launcher = fork();
  if (launcher < 0) throw io_error("create a process", "launcher");
  if (launcher == 0) {
    writing.reset();
    setpgid(0, 0);
    // Being in the background of a terminal must not stop it when it writes there.
    struct sigaction ignore {};
    ignore.sa_handler = SIG_IGN;  // NOLINT: the macro's cast
    for (const int number : {SIGTTOU, SIGPIPE}) sigaction(number, &ignore, nullptr);
    become_subreaper();
    return body(std::move(reading));
  }
  setpgid(launcher, launcher);
  reading.reset();
  return watch_over(launcher, signals, report, parent, std::move(writing));
}

}  // namespace concerto
