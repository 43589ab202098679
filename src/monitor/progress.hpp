// The progress report of a worker, which it writes to the store in a distributed job. Points in time are in seconds
// since 1970.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto::monitor {

using NamedValues = std::vector<std::pair<std::string, double>>;

/// The loss and the metrics of an evaluated epoch.
struct EpochPoint {
  std::uint32_t epoch = 0;
  std::optional<double> loss{};
  NamedValues test{};
  NamedValues validation{};
  bool is_sampled = false;  ///< Whether the ranking metrics in `test` come from a sample of the users.
  bool operator==(const EpochPoint&) const = default;
};

/// The progress of the run as a whole, which only the coordinator reports.
struct RunProgress {
  std::uint32_t epoch = 0;  ///< The last complete epoch.
  std::uint32_t epochs = 0;
  std::uint64_t interactions = 0;
  double epoch_seconds = 0.0;  ///< The mean duration of recent epochs, with evaluation, or 0 if unknown.
  double epoch_time = 0.0;     ///< When the last epoch ended, or else when training began.
  /// When the last checkpoint was written, or else when training began. It is 0 if the run writes no checkpoints.
  double checkpoint_time = 0.0;
  std::string level{};  ///< The consistency level, or empty for a single process.
  bool is_synchronous = true;
  /// Some recently evaluated epochs, always including the latest, even if it was reported before.
  std::vector<EpochPoint> points{};
  bool operator==(const RunProgress&) const = default;
};

struct WorkerProgress {
  Rank rank = 0;
  Incarnation incarnation = 1;
  std::string host{};
  double time = 0.0;
  double compute_seconds = 0.0;
  double waiting_seconds = 0.0;
  double pace = 0.0;  ///< Recent compute seconds per unit of work, or 0 if unknown. All workers use the same unit.
  std::uint32_t staleness = 0;
  std::uint64_t bytes_sent = 0;
  std::uint64_t resident_bytes = 0;
  std::optional<double> consistency{};  ///< At a relaxed level, the consistency index of this worker's copies.
  std::optional<RunProgress> run{};
  bool operator==(const WorkerProgress&) const = default;
};

inline constexpr std::string_view kProgressFolder = "details/";
inline constexpr std::string_view kProgressName = "/progress";
[[nodiscard]] std::string progress_key(Rank rank);

[[nodiscard]] std::string encode_progress(const WorkerProgress& progress);
/// Decodes the output of `encode_progress`. Returns nullopt for invalid input.
[[nodiscard]] std::optional<WorkerProgress> parse_progress(std::string_view text);

[[nodiscard]] double seconds_since_1970() noexcept;

}  // namespace concerto::monitor
