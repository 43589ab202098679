// Distinguishes the kernel's out-of-memory kills from other SIGKILLs, using the kill counter of the control group
// (cgroup).
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "base/system/control_groups.hpp"

namespace concerto {

class OomKillDetector {
 public:
  /// `groups` is the result of `control_groups("memory")`, for cgroup version 1 or 2. Earlier kills are ignored.
  explicit OomKillDetector(std::vector<ControlGroup> groups);
  /// Call this for a process that was ended by SIGKILL. If there is an out-of-memory kill that has not yet been
  /// attributed to a process, returns a message with the smallest memory limit and a remedy. Returns an empty string
  /// otherwise, or if the counter cannot be read.
  [[nodiscard]] std::string explain_kill();
  /// Discards the kills that happened before the previous call, because they must have hit other processes of the
  /// cgroup.
  void expire_old_kills();

 private:
  [[nodiscard]] std::uint64_t read_kill_count() const;

  std::vector<ControlGroup> groups_;
  std::uint64_t explained_;
  std::uint64_t aged_ = 0;  ///< The kill count at the last call of `expire_old_kills`.
};

}  // namespace concerto
