// Implements the child processes and the file lock of `train --follow` with Linux system calls.
#include "app/commands/follow/step_process.hpp"

#include <cerrno>
#include <csignal>
#include <system_error>

#include <fcntl.h>
#include <sys/file.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "concerto/base/error.hpp"

namespace concerto {

int run_step_process(std::vector<std::string> command, const std::stop_token& stop) {
  constexpr int kNotRun = 127;
  std::vector<char*> words;
  words.reserve(command.size() + 1);
  for (std::string& word : command) words.push_back(word.data());
  words.push_back(nullptr);
  const pid_t parent = ::getpid();
  const pid_t child = ::fork();
  if (child < 0) throw Error(ErrorCode::kIo, "cannot start a process: " + std::generic_category().message(errno));
  if (child == 0) {
    sigset_t none;
    sigemptyset(&none);
    ::pthread_sigmask(SIG_SETMASK, &none, nullptr);
    ::setsid();  // In a new session, the child does not receive Ctrl-C.
    ::prctl(PR_SET_PDEATHSIG, SIGKILL);
    if (::getppid() == parent) ::execvp(words[0], words.data());
    ::_exit(kNotRun);
  }
  siginfo_t end{};
  {  // The child's pid stays reserved until it is reaped below, so the callback cannot kill an unrelated process.
    const std::stop_callback kill(stop, [child] {
      ::kill(-child, SIGKILL);
      ::kill(child, SIGKILL);  // The child may not have its own process group yet.
    });
    while (::waitid(P_PID, child, &end, WEXITED | WNOWAIT) != 0 && errno == EINTR) {
    }
  }
  ::waitpid(child, nullptr, 0);
  if (end.si_code == CLD_EXITED && end.si_status == kNotRun)
    throw Error(ErrorCode::kIo, "cannot run this program; check its name and the PATH", command.front());
  return end.si_code == CLD_EXITED ? end.si_status : 128 + end.si_status;
}

FollowLock::FollowLock(const std::filesystem::path& file) {
  std::error_code ignored;
  std::filesystem::create_directory(file.parent_path(), ignored);
  descriptor_.reset(::open(file.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0666));
  if (!descriptor_)
    throw Error(ErrorCode::kIo,
                std::generic_category().message(errno) + "; --follow needs a writable directory beside the model",
                file.string());
}

bool FollowLock::try_lock() const {
  return ::flock(descriptor_.get(), LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK;
}

}  // namespace concerto
