// Where Linux keeps the limits that a container, a service or a scheduler has set for this process: the folders of its
// control groups, of version 1 or 2.
#pragma once

#include <cstdint>
#include <filesystem>
#include <string_view>
#include <vector>

namespace concerto {

struct ControlGroup {
  std::filesystem::path folder;
  bool is_unified = false;  ///< of version 2, whose files have other names: memory.max for memory.limit_in_bytes
  friend bool operator==(const ControlGroup&, const ControlGroup&) = default;
};

/// The groups of a controller ("cpu", "memory") that hold this process: its own first, then those above it as far as
/// they are mounted here. The limits of all of them apply. Empty where none is to be seen; what cannot be read is no
/// error. Reads two files of /proc. `root`: the folder in which /proc and the mount points are looked for.
[[nodiscard]] std::vector<ControlGroup> control_groups(std::string_view controller,
                                                       const std::filesystem::path& root = "/");

/// The limit of a group of "memory"; above 2^62 where it has none or it cannot be read. Version 1 tells of the groups
/// above it too, which a container does not see. Reads one or two small files.
[[nodiscard]] std::uint64_t memory_limit_bytes(const ControlGroup& group);

}  // namespace concerto
