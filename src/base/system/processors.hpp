// Chooses the number of threads. A container with a CPU quota sees all processors of its machine, but is throttled for
// the rest of each period once it has used its quota. Threads beyond the quota therefore only wait for each other.
#pragma once

#include <filesystem>
#include <optional>
#include <string>

namespace concerto {

/// Returns the CPU quota of this process in processors, such as 1.5 for `--cpus 1.5`. This is the smallest quota in its
/// cgroup hierarchy (v1 or v2). Returns nothing if there is no quota or it cannot be read. Each call reads a few small
/// files. `root` is passed to `control_groups`.
[[nodiscard]] std::optional<double> processor_quota(const std::filesystem::path& root = "/");

struct Processors {
  unsigned present = 1;  ///< The number of processors in the machine.
  /// The number of processors that this process may run on. A launcher may have bound it to a subset.
  unsigned usable = 1;
  std::optional<double> quota;  ///< The result of `processor_quota`.
};

[[nodiscard]] Processors processors_of_this_process();

struct ThreadChoice {
  unsigned threads = 1;
  std::string reason;  ///< For example, "a CPU quota of 1.5 on 64 CPU cores".
};

/// Returns a description such as "2 threads: a CPU quota of 1.5 on 64 CPU cores".
[[nodiscard]] std::string describe(const ThreadChoice& choice);

/// Chooses the thread count for one of `ranks` processes that share a machine and a quota. The count is the minimum of
/// the usable processors, an equal share of the machine's processors, and an equal share of the quota rounded up. It is
/// at least 1. This function has no side effects.
[[nodiscard]] ThreadChoice choose_threads(const Processors& processors, unsigned ranks = 1);

/// Returns the count that `choose_threads` gives this process if it runs alone. This is the size of a thread pool that
/// is created with 0 threads.
[[nodiscard]] unsigned default_threads();

}  // namespace concerto
