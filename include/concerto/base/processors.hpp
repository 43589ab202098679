// How many threads are worth starting. A container with a CPU quota sees every processor of its machine, and is stopped
// for the rest of each period once it has used its time: more threads than the quota pays for only wait for each other.
#pragma once

#include <filesystem>
#include <optional>
#include <string>

namespace concerto {

/// The time that this process's control groups allow it, in processors: 1.5 for `--cpus 1.5`. The least along the
/// hierarchy, of version 1 or 2; nothing where there is no quota or it cannot be read. Reads a few small files at each
/// call. `root` as at control_groups.
[[nodiscard]] std::optional<double> processor_quota(const std::filesystem::path& root = "/");

struct Processors {
  unsigned present = 1;         ///< in the machine
  unsigned usable = 1;          ///< that this process may run on; a launcher may have bound it to its share
  std::optional<double> quota;  ///< as above
};

[[nodiscard]] Processors processors_of_this_process();

struct ThreadChoice {
  unsigned threads = 1;
  std::string reason;  ///< "a CPU quota of 1.5 on 64 processors"
};

/// "2 threads: a CPU quota of 1.5 on 64 processors".
[[nodiscard]] std::string describe(const ThreadChoice& choice);

/// Threads of one of `ranks` processes that share machine and quota: its usable processors, at most an equal share of
/// those present, at most an equal share of the quota rounded up, at least 1. Pure.
[[nodiscard]] ThreadChoice choose_threads(const Processors& processors, unsigned ranks = 1);

/// That number for this process alone: what 0 threads means wherever threads are asked for.
[[nodiscard]] unsigned default_threads();

}  // namespace concerto
