// Reads the line "oom_kill N", which cgroup versions 1 and 2 keep in different files.
#include "process/oom_kill_detector.hpp"

#include <algorithm>
#include <fstream>
#include <utility>

#include <fmt/format.h>

namespace concerto {

OomKillDetector::OomKillDetector(std::vector<ControlGroup> groups)
    : groups_(std::move(groups)), explained_(read_kill_count()) {}

std::uint64_t OomKillDetector::read_kill_count() const {
  for (const ControlGroup& group : groups_) {
    std::ifstream file(group.folder / (group.is_unified ? "memory.events" : "memory.oom_control"));
    std::string name;
    std::uint64_t count = 0;
    while (file >> name >> count) {
      if (name == "oom_kill") return count;
    }
  }
  return 0;
}

void OomKillDetector::expire_old_kills() {
  explained_ = std::max(explained_, std::exchange(aged_, read_kill_count()));
}

std::string OomKillDetector::explain_kill() {
  if (read_kill_count() <= explained_) return {};
  ++explained_;
  // For no limit, version 1 reports about 2^63 and version 2 reports "max".
  constexpr std::uint64_t kNoLimit = std::uint64_t{1} << 60U;
  std::uint64_t least = kNoLimit;
  for (const ControlGroup& group : groups_) least = std::min(least, memory_limit_bytes(group));
  if (least == kNoLimit) return "out of memory, killed by the kernel; start fewer workers on this node";
  return fmt::format(
      "out of memory, killed at the limit of {} MiB of its container or cgroup; raise the limit or start fewer workers "
      "on this node",
      least >> 20U);
}

}  // namespace concerto
