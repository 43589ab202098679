// What each worker tells about its progress. In a job, it writes this to the store. Times are in seconds since 1970.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "concerto/base/ids.hpp"

#include "monitor/replica_sketch.hpp"

namespace concerto::monitor {

using NamedValues = std::vector<std::pair<std::string, double>>;

/// An epoch that was evaluated.
struct EpochPoint {
  std::uint32_t epoch = 0;
  std::optional<double> loss{};
  NamedValues test{};
  NamedValues validation{};
  bool is_sampled = false;  ///< whether the ranking metrics of `test` are of a sample of the users
  bool operator==(const EpochPoint&) const = default;
};

/// The run as a whole, which only the first worker reports.
struct RunProgress {
  std::uint32_t epoch = 0;  ///< the last complete one
  std::uint32_t epochs = 0;
  std::uint64_t interactions = 0;
  double epoch_seconds = 0.0;    ///< of the last few epochs, with their evaluation; 0: unknown
  double epoch_time = 0.0;       ///< of the last epoch's end, or of the start of training
  double checkpoint_time = 0.0;  ///< likewise; 0: the run writes no checkpoints
  std::string level{};           ///< empty for one process
  bool is_synchronous = true;
  std::vector<EpochPoint> points{};  ///< some of those since the last report, and always the newest
  bool operator==(const RunProgress&) const = default;
};

struct WorkerProgress {
  Rank rank = 0;
  Incarnation incarnation = 1;
  std::string host{};
  double time = 0.0;
  double compute_seconds = 0.0;
  double waiting_seconds = 0.0;
  double pace = 0.0;  ///< recent compute time for a unit of work, which is the same on all workers; 0: unknown
  std::uint32_t staleness = 0;
  std::uint64_t bytes_sent = 0;
  std::uint64_t resident_bytes = 0;
  std::optional<ReplicaSketch> sketch{};
  std::optional<RunProgress> run{};
  bool operator==(const WorkerProgress&) const = default;
};

inline constexpr std::string_view kProgressFolder = "details/";
inline constexpr std::string_view kProgressName = "/progress";
[[nodiscard]] std::string progress_key(Rank rank);

[[nodiscard]] std::string encode_progress(const WorkerProgress& progress);
/// Returns nothing for other text.
[[nodiscard]] std::optional<WorkerProgress> parse_progress(std::string_view text);

[[nodiscard]] double seconds_since_1970() noexcept;

}  // namespace concerto::monitor
