// The report's data on how far and for how long replicas drifted, and on what the sentinel did about it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace concerto {

/// Drift statistics of a run. A synchronous run fills in only the limits, because its steps read exact replicas.
struct SentinelFacts {
  struct ForcedSynchronization {
    double seconds = 0.0;  ///< The time since training began.
    std::string reason;
    /// The time until all replicas were equal. Empty if the block owners changed or the run ended first.
    std::optional<double> duration_ms;
  };
  struct Sample {
    double seconds = 0.0;
    double consistency_index = 1.0;
    double loss = 0.0;      ///< The loss of the sample with the owners' rows.
    double loss_gap = 0.0;  ///< The fraction by which the worst worker's loss exceeds `loss`.
  };

  bool is_enforced = false;
  double max_drift = 0.0;       ///< The drift limit.
  std::uint32_t within_ms = 0;  ///< How long a replica may exceed `max_drift`.

  double lasting_drift = 0.0;  ///< The largest drift that lasted `within_ms`, among replicas that steps could read.
  double longest_ms = 0.0;     ///< An upper bound on how long a replica that steps could read had exceeded `max_drift`.
  double peak_drift = 0.0;     ///< The largest drift of any replica, however brief.
  double longest_held_ms = 0.0;  ///< The longest time that any replica exceeded `max_drift`, even on a paused worker.

  double stopped_seconds = 0.0;  ///< The total pause time of the worker that was paused longest.
  std::uint64_t bytes = 0;       ///< The size of the sentinel messages of all workers.
  std::vector<std::uint32_t> watchers{};
  std::uint64_t synchronization_count = 0;
  /// The earliest synchronizations. In a long run, later ones are only counted.
  std::vector<ForcedSynchronization> synchronizations{};
  std::vector<Sample> samples{};
};

}  // namespace concerto
