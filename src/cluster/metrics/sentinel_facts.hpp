// The report's data on how far and for how long copies drifted, and on what the sentinel did about it.
#pragma once

#include <cstdint>
#include <vector>

namespace concerto {

/// A job that has never left the level strong fills in only the limits, because its steps read exact copies.
struct SentinelFacts {
  struct ForcedSynchronization {
    double seconds = 0.0;       ///< The time since training began.
    double drift = 0.0;         ///< The drift that caused it.
    double duration_ms = -1.0;  ///< The time until all copies were equal. Negative if the workers changed first.
  };

  bool is_enforced = false;
  double max_drift = 0.0;
  std::uint32_t within_ms = 0;

  double peak_drift = 0.0;  ///< The largest change that late rows made to a worker's copies, relative to their norm.
  double longest_ms = 0.0;  ///< The longest time for which steps went on without news from some worker.
  double stopped_seconds = 0.0;  ///< The total pause time of the worker that was paused longest.
  std::uint64_t synchronization_count = 0;
  /// The earliest synchronizations. In a long run, later ones are only counted.
  std::vector<ForcedSynchronization> synchronizations{};
};

}  // namespace concerto
