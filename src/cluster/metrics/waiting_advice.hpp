// Finds the setting that would help a job which waits for a slow worker or for the network.
#pragma once

#include <string>

#include "concerto/config/config.hpp"

#include "monitor/job_history.hpp"

namespace concerto {

/// No advice is given for shorter training times, because their measurements are mostly noise.
inline constexpr double kShortestAdvisedSeconds = 2.0;

struct JobConditions {
  bool has_network = false;       ///< Whether the workers are connected by more than the loopback interface.
  bool can_send_changes = false;  ///< Whether the layout and the transport support replication.precision = "int8".
  /// The CPU load of the reporting worker, as a fraction of the cores that are allotted to it.
  double processor_load = 0.0;
};

/// Returns one line of advice. Returns an empty string if the job is healthy, or if the helpful setting is already in
/// use or would be rejected.
[[nodiscard]] std::string waiting_advice(const Config& config, const monitor::JobState& state,
                                         const JobConditions& job);

}  // namespace concerto
