// See suspension_watch.hpp.
#include "process/suspension_watch.hpp"

#include <utility>

#include <sys/wait.h>

#include "process/process_posix.hpp"

namespace concerto {

void SuspensionWatch::scan(const std::set<pid_t>& leaders) {
  const std::map<pid_t, GroupState> before = std::exchange(groups_, {});
  for (const pid_t process : all_processes()) {
    const pid_t leader = ::getpgid(process);
    if (!leaders.contains(leader)) continue;
    const ProcessStatus status = status_of(process);
    GroupState& group = groups_[leader];
    group.has_stopped_process = group.has_stopped_process || status.is_stopped;
    group.ticks += status.ticks;
  }
  suspended_.clear();
  for (const auto& [leader, group] : before) {
    if (group.has_stopped_process && groups_[leader] == group) suspended_.insert(leader);
  }
}

bool SuspensionWatch::is_suspended(pid_t leader) const noexcept {
  siginfo_t info{};
  const int result = ::waitid(P_PID, static_cast<id_t>(leader), &info, WSTOPPED | WNOHANG | WNOWAIT);
  return (result == 0 && info.si_pid == leader) || suspended_.contains(leader);
}

}  // namespace concerto
