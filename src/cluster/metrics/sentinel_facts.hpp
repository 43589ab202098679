// How far copies were from their owners' and for how long, and what the sentinel did about it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace concerto {

/// With the limits alone filled in, it is true of a run by collectives, whose steps read exact copies.
struct SentinelFacts {
  struct Forced {
    double seconds = 0.0;  ///< since training began
    std::string reason;
    std::optional<double> mended_ms;  ///< until all copies were equal; nothing: owners changed, or the run ended
  };
  struct Sample {
    double seconds = 0.0;
    double consistency_index = 1.0;
    double loss = 0.0;      ///< with the owners' rows
    double loss_gap = 0.0;  ///< by which share the worst rank's is higher
  };

  bool is_enforced = false;
  double max_drift = 0.0;       ///< D
  std::uint32_t within_ms = 0;  ///< T

  double lasting_drift = 0.0;    ///< the largest that lasted T, of copies that steps could read
  double longest_ms = 0.0;       ///< that such a copy had been beyond D
  double peak_drift = 0.0;       ///< of any copy, however briefly
  double longest_held_ms = 0.0;  ///< that any copy was beyond D, also at a rank that had stopped

  double stopped_seconds = 0.0;  ///< of the rank that was kept from stepping longest
  std::uint64_t bytes = 0;       ///< of all ranks' messages
  std::vector<std::uint32_t> watchers{};
  std::uint64_t synchronization_count = 0;
  std::vector<Forced> synchronizations{};  ///< the first of them
  std::vector<Sample> samples{};
};

}  // namespace concerto
