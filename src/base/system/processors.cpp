// Reads CPU quotas from the cgroup files, and derives thread counts from them.
#include "base/system/processors.hpp"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <fstream>

#include <fmt/format.h>
#include <unistd.h>

#include "base/system/control_groups.hpp"
#include "base/thread_pool.hpp"

namespace concerto {
namespace {

/// Returns the group's quota in processors, or nothing if it has none ("max" in cgroup v2, and -1 in v1).
std::optional<double> quota_of_group(const ControlGroup& group) {
  std::int64_t quota_us = 0;
  std::int64_t period_us = 0;
  if (group.is_unified) {
    std::ifstream(group.folder / "cpu.max") >> quota_us >> period_us;
  } else {
    std::ifstream(group.folder / "cpu.cfs_quota_us") >> quota_us;
    std::ifstream(group.folder / "cpu.cfs_period_us") >> period_us;
  }
  if (quota_us <= 0 || period_us <= 0) return std::nullopt;
  return static_cast<double>(quota_us) / static_cast<double>(period_us);
}

}  // namespace

std::optional<double> processor_quota(const std::filesystem::path& root) {
  std::optional<double> least;
  for (const ControlGroup& group : control_groups("cpu", root)) {
    if (const std::optional<double> quota = quota_of_group(group)) least = std::min(*quota, least.value_or(*quota));
  }
  return least;
}

Processors processors_of_this_process() {
  const unsigned usable = usable_processors();
  return {static_cast<unsigned>(std::max<std::int64_t>(sysconf(_SC_NPROCESSORS_ONLN), usable)), usable,
          processor_quota()};
}

std::string describe(const ThreadChoice& choice) {
  return fmt::format("{} thread{}: {}", choice.threads, choice.threads == 1 ? "" : "s", choice.reason);
}

ThreadChoice choose_threads(const Processors& processors, unsigned ranks) {
  ranks = std::max(1U, ranks);
  const unsigned share = std::max(1U, processors.present / ranks);
  const unsigned most = std::clamp(processors.usable, 1U, share);
  const std::string machine = fmt::format("{} CPU core{}", processors.present, processors.present == 1 ? "" : "s");
  const std::string shared = ranks > 1 ? fmt::format(", shared by {} workers", ranks) : "";
  if (processors.quota && *processors.quota / ranks < most) {
    // Round up to use the whole quota. With a quota of 1.5 processors, a single thread would leave a third unused.
    // Waiting threads sleep, so they use none of the quota.
    return {static_cast<unsigned>(std::max(1.0, std::ceil(*processors.quota / ranks))),
            fmt::format("a CPU quota of {:.4g} on {}{}", *processors.quota, machine, shared)};
  }
  if (most < share) return {most, fmt::format("bound to {} of {}", most, machine)};
  return {most, machine + shared};
}

unsigned default_threads() {
  return choose_threads(processors_of_this_process()).threads;
}

}  // namespace concerto
