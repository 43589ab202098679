// Finds the Linux control groups (cgroup v1 or v2) of this process. Their directories contain the resource limits set
// by a container, a service manager or a scheduler.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string_view>
#include <vector>

namespace concerto {

struct ControlGroup {
  std::filesystem::path folder;
  /// True for cgroup v2, which uses different file names, such as memory.max instead of memory.limit_in_bytes.
  bool is_unified = false;
  friend bool operator==(const ControlGroup&, const ControlGroup&) = default;
};

/// Returns the control groups of `controller` ("cpu" or "memory") that contain this process. Its own group comes first,
/// followed by the ancestors that are mounted here. The limits of all these groups apply. Returns an empty list if no
/// group is visible, and ignores read errors. Reads two files in /proc. Both /proc and the mount points are resolved
/// relative to `root`.
[[nodiscard]] std::vector<ControlGroup> control_groups(std::string_view controller,
                                                       const std::filesystem::path& root = "/");

/// Returns the limit of a group of the "memory" controller, or a value above 2^62 if there is no limit or it cannot be
/// read. With cgroup v1, the result also includes the limits of ancestor groups, which a container cannot see. Reads
/// one or two small files.
[[nodiscard]] std::uint64_t memory_limit_bytes(const ControlGroup& group);

}  // namespace concerto
