// Finds the workers that a signal has suspended, including programs that a wrapper script has started.
#pragma once

#include <cstdint>
#include <map>
#include <set>

#include <sys/types.h>

namespace concerto {

/// A process group counts as suspended if one of its processes is stopped, and none has used processor time since the
/// previous scan. A stopped helper of a worker that still works therefore does not count.
class SuspensionWatch {
 public:
  /// Examines the groups that `leaders` lead. Takes time linear in the number of processes on the machine.
  void scan(const std::set<pid_t>& leaders);
  /// Returns whether the child `leader` is stopped now, or its group was suspended at the last scan.
  [[nodiscard]] bool is_suspended(pid_t leader) const noexcept;

 private:
  struct GroupState {
    bool has_stopped_process = false;
    std::uint64_t ticks = 0;
    friend bool operator==(const GroupState&, const GroupState&) = default;
  };

  std::map<pid_t, GroupState> groups_;
  std::set<pid_t> suspended_;
};

}  // namespace concerto
