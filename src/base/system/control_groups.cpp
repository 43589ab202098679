// Locates the directories of this process's control groups.
//
// /proc/self/cgroup gives the path of a group within its hierarchy, and /proc/self/mountinfo says which part of the
// hierarchy is mounted where. Both are needed, because a container without a cgroup namespace gets the host's path for
// its group, but has only that group mounted.
#include "base/system/control_groups.hpp"

#include <algorithm>
#include <charconv>
#include <fstream>
#include <limits>
#include <optional>
#include <sstream>
#include <string>
#include <system_error>
#include <utility>

namespace concerto {
namespace {

/// Returns whether a comma-separated `list`, such as "cpu,cpuacct", contains `controller`.
bool lists_controller(const std::string& list, std::string_view controller) {
  return ("," + list + ",").contains("," + std::string(controller) + ",");
}

struct GroupMembership {
  std::filesystem::path name;
  bool is_unified = false;
};

/// Finds this process's group for `controller` in /proc/self/cgroup, whose lines have the form "ID:CONTROLLERS:NAME".
/// If both cgroup versions are mounted, v2 has only the controllers that v1 does not have.
std::optional<GroupMembership> find_own_group(std::string_view controller, const std::filesystem::path& root) {
  std::optional<GroupMembership> unified;
  std::ifstream lines(root / "proc/self/cgroup");
  for (std::string line; std::getline(lines, line);) {
    const std::size_t first = line.find(':');
    const std::size_t second = line.find(':', first + 1);
    if (second == std::string::npos) continue;
    GroupMembership group{line.substr(second + 1), line.starts_with("0::")};
    if (lists_controller(line.substr(first + 1, second - first - 1), controller)) return group;
    if (group.is_unified) unified = std::move(group);
  }
  return unified;
}

/// Decodes a path from mountinfo, which escapes whitespace and backslashes as a backslash and three octal digits.
std::filesystem::path unescape_mount_path(std::string_view field) {
  std::string plain;
  while (!field.empty()) {
    unsigned char code = 0;
    const bool is_escape = field.size() >= 4 && field.front() == '\\' &&
                           std::from_chars(field.data() + 1, field.data() + 4, code, 8).ptr == field.data() + 4;
    plain += is_escape ? static_cast<char>(code) : field.front();
    field.remove_prefix(is_escape ? 4 : 1);
  }
  return plain;
}

struct GroupMount {
  std::filesystem::path top;  ///< The path of the mounted group within its hierarchy.
  std::filesystem::path point;
};

/// Parses a mountinfo line of the form "ID PARENT DEVICE TOP POINT OPTIONS... - TYPE SOURCE OPTIONS". Returns nothing
/// unless it mounts the requested cgroup hierarchy.
std::optional<GroupMount> parse_group_mount(const std::string& line, std::string_view controller, bool is_unified) {
  if (!line.contains(is_unified ? " - cgroup2 " : " - cgroup ")) return std::nullopt;
  if (!is_unified && !lists_controller(line.substr(line.rfind(' ') + 1), controller)) return std::nullopt;
  std::istringstream fields(line);
  std::string skipped, top, point;
  if (!(fields >> skipped >> skipped >> skipped >> top >> point)) return std::nullopt;
  return GroupMount{unescape_mount_path(top), unescape_mount_path(point)};
}

/// Returns the directories of `group` and its ancestors that are visible through `mount`, innermost first.
std::vector<ControlGroup> visible_groups(const GroupMount& mount, const GroupMembership& group,
                                         const std::filesystem::path& root) {
  const std::filesystem::path below = group.name.lexically_relative(mount.top);
  if (below.empty() || *below.begin() == "..") return {};
  std::vector<ControlGroup> groups = {{root / mount.point.relative_path(), group.is_unified}};
  for (const std::filesystem::path& step : below) {
    if (step != ".") groups.push_back({groups.back().folder / step, group.is_unified});
  }
  // Drop folders that do not exist, because another mount may cover this mount point.
  std::erase_if(groups, [](const ControlGroup& one) {
    std::error_code ignored;
    return !std::filesystem::is_directory(one.folder, ignored);
  });
  std::ranges::reverse(groups);
  return groups;
}

}  // namespace

std::vector<ControlGroup> control_groups(std::string_view controller, const std::filesystem::path& root) {
  const std::optional<GroupMembership> group = find_own_group(controller, root);
  if (!group) return {};
  std::vector<ControlGroup> most;
  std::ifstream lines(root / "proc/self/mountinfo");
  for (std::string line; std::getline(lines, line);) {
    const std::optional<GroupMount> mount = parse_group_mount(line, controller, group->is_unified);
    if (!mount) continue;
    std::vector<ControlGroup> shown = visible_groups(*mount, *group, root);
    if (shown.size() > most.size()) most = std::move(shown);
  }
  return most;
}

std::uint64_t memory_limit_bytes(const ControlGroup& group) {
  std::uint64_t limit = 0;
  std::ifstream own(group.folder / (group.is_unified ? "memory.max" : "memory.limit_in_bytes"));
  if (!(own >> limit)) limit = std::numeric_limits<std::uint64_t>::max();
  if (group.is_unified) return limit;
  std::ifstream statistics(group.folder / "memory.stat");
  std::string name;
  for (std::uint64_t value = 0; statistics >> name >> value;) {
    if (name == "hierarchical_memory_limit") return std::min(limit, value);
  }
  return limit;
}

}  // namespace concerto
