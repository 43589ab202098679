// Statistics of a distributed run, which are collected while it runs and written into its report.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "concerto/base/ids.hpp"

#include "cluster/exchange/critical_path.hpp"
#include "cluster/metrics/lease_facts.hpp"
#include "cluster/metrics/level_change_facts.hpp"
#include "cluster/metrics/sentinel_facts.hpp"

namespace concerto {

/// Statistics of a run whose steps were slowed to a set pace (the [emulation] section of the configuration).
struct PacingFacts {
  /// For each worker, how late its steps ended on average, as a fraction of their intended length.
  std::vector<double> errors;
  std::vector<double> held_seconds;  ///< For each worker, the time that its steps waited after finishing their work.
};

/// Statistics over all workers of a job that has used a relaxed level (see relaxed_meter.hpp).
struct ConsistencyMetrics {
  std::vector<std::uint64_t> lags;      ///< A histogram of the staleness of the blocks with which sweeps began.
  std::vector<double> blocked_seconds;  ///< For each worker, the time in which it waited.
  std::vector<double> compute_seconds;  ///< For each worker, the time spent in steps.
  /// The bytes sent for each kind of message: "rows", "sums" and "status".
  std::vector<std::pair<std::string, std::uint64_t>> bytes_by_kind;
  /// The median time from publishing a version until a replica holder acknowledges it.
  std::optional<double> propagation_p50_ms;
  std::optional<double> propagation_p99_ms;
  std::uint64_t propagation_samples = 0;
  /// Pairs of the seconds since training began and the consistency index at that time.
  std::vector<std::pair<double, double>> consistency_index;
};

/// The statistics of a distributed run. The bytes sent and the seconds are those of one worker, the member that has
/// been in the run longest.
struct ReplicationFacts {
  std::string level = "strong";  ///< The consistency level at the start.
  std::string collectives;       ///< The transport of the collectives: "gloo", "channel" or "nccl".
  std::string schedule;          ///< "alternating" or "rotating".
  std::string collective;        ///< Describes what the workers exchange, and what an alternative would cost.
  std::uint32_t ranks = 1;
  std::uint32_t rounds = 0;   ///< The number of steps per worker and sweep.
  double largest_load = 0.0;  ///< The largest predicted work of any worker, as a multiple of the mean.
  /// The fewest bytes of rows that a worker could send per epoch with this schedule, if all shares were equal.
  std::uint64_t least_bytes_per_epoch = 0;
  /// The bytes that the worker sent in each epoch.
  std::vector<std::uint64_t> bytes_sent;
  std::uint64_t bytes_sent_at_end = 0;  ///< The bytes that the worker sent to assemble the result.
  double seconds = 0.0;                 ///< The time from the first step to the end.
  double compute_seconds = 0.0;         ///< The part of `seconds` that was spent computing.
  std::optional<PacingFacts> pacing;    ///< Set only if steps were paced.

  /// Set only for a job that has used a relaxed level.
  std::optional<ConsistencyMetrics> consistency;

  /// The unencrypted links between machines, such as "10.0.0.1 - 10.0.0.2".
  std::vector<std::string> links_in_the_clear;

  LevelControlFacts level_control{};
  SentinelFacts sentinel{};
  std::optional<LeaseFacts> leases{};
  std::optional<CriticalPath> critical_path;  ///< Set only for strong jobs whose workers never changed.
  bool is_partitioned = false;
  Side partitioned_side = Side::kUsers;
  /// The reporting worker's predicted peak memory for the fewest workers that the job has had, but at least as many as
  /// are needed to hold the model.
  std::uint64_t predicted_peak_bytes = 0;
};

}  // namespace concerto
