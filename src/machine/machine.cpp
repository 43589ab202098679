// Facts about the machine from /proc and the control groups of Linux.
#include "machine/machine.hpp"

#include <algorithm>
#include <charconv>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <optional>
#include <sstream>
#include <string_view>

#include <unistd.h>

#include "base/system/control_groups.hpp"

namespace concerto {
namespace {

std::string file_text(const std::filesystem::path& path) {
  std::ifstream file(path);
  std::ostringstream text;
  text << file.rdbuf();
  return text.str();
}

/// What stands behind `key` on its line of a "key: value" file.
std::string value_of(const std::string& text, std::string_view key) {
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with(key)) continue;
    const std::size_t begin = line.find_first_not_of(" \t:", key.size());
    return begin == std::string::npos ? "" : line.substr(begin);
  }
  return "";
}

std::optional<std::uint64_t> number(const std::string& text) {
  std::uint64_t value = 0;
  const auto [end, status] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (status != std::errc{}) return std::nullopt;
  return value;
}

/// What a group leaves. Cached files count as free, also those that are "active" because two ranks have read them.
std::uint64_t group_headroom(const ControlGroup& group) {
  const char* const usage_file = group.is_unified ? "memory.current" : "memory.usage_in_bytes";
  std::uint64_t used = number(file_text(group.folder / usage_file)).value_or(0);
  const std::string statistics = file_text(group.folder / "memory.stat");
  const std::string with_children = group.is_unified ? "" : "total_";
  for (const char* cached : {"inactive_file", "active_file"}) {
    used -= std::min(used, number(value_of(statistics, with_children + cached)).value_or(0));
  }
  const std::uint64_t limit = memory_limit_bytes(group);
  return limit - std::min(limit, used);
}

std::uint64_t kibibytes(const std::filesystem::path& file, std::string_view key) {
  return number(value_of(file_text(file), key)).value_or(0) * 1024;
}

}  // namespace

std::string cpu_model() {
  const std::string name = value_of(file_text("/proc/cpuinfo"), "model name");
  return name.empty() ? "unknown" : name;
}

std::uint64_t physical_memory_bytes() {
  return kibibytes("/proc/meminfo", "MemTotal");
}

std::uint64_t available_memory_bytes(const std::filesystem::path& root) {
  std::uint64_t bytes = kibibytes(root / "proc/meminfo", "MemAvailable");
  for (const ControlGroup& group : control_groups("memory", root)) bytes = std::min(bytes, group_headroom(group));
  return bytes;
}

std::uint64_t memory_capacity_bytes(const std::filesystem::path& root) {
  std::uint64_t bytes = kibibytes(root / "proc/meminfo", "MemTotal");
  for (const ControlGroup& group : control_groups("memory", root)) bytes = std::min(bytes, memory_limit_bytes(group));
  return bytes;
}

bool has_own_control_group() {
  const std::string parents = file_text("/proc/" + std::to_string(getppid()) + "/cgroup");
  return !parents.empty() && parents != file_text("/proc/self/cgroup");
}

std::uint64_t private_bytes() {
  return kibibytes("/proc/self/status", "RssAnon");
}

std::uint64_t resident_bytes() {
  return kibibytes("/proc/self/status", "VmRSS");
}

std::uint64_t peak_resident_bytes() {
  return kibibytes("/proc/self/status", "VmHWM");
}

double seconds_since_process_start() {
  // Field 22 of stat is the start in ticks since boot; the name in field 2 may hold spaces, so count from its end.
  const std::string stat = file_text("/proc/self/stat");
  const std::size_t name_end = stat.rfind(')');
  if (name_end == std::string::npos) return 0.0;
  std::istringstream fields(stat.substr(name_end + 1));
  std::string field;
  for (int index = 3; index <= 22; ++index) fields >> field;
  const double started = static_cast<double>(number(field).value_or(0)) / static_cast<double>(sysconf(_SC_CLK_TCK));
  timespec now{};
  clock_gettime(CLOCK_BOOTTIME, &now);
  return static_cast<double>(now.tv_sec) + static_cast<double>(now.tv_nsec) * 1e-9 - started;
}

}  // namespace concerto
