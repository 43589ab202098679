// What a run of several ranks was like: filled in while it goes, written into its report.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "cluster/exchange/critical_path.hpp"
#include "cluster/metrics/dial_facts.hpp"
#include "cluster/metrics/hot_rows_facts.hpp"
#include "cluster/metrics/lease_facts.hpp"
#include "cluster/metrics/sentinel_facts.hpp"

namespace concerto {

/// Of a run whose steps were paced ([emulation]).
struct PacingFacts {
  std::vector<double> errors;        ///< by rank: how late steps ended in the mean, as a share of their length
  std::vector<double> held_seconds;  ///< by rank: in which steps waited beyond their work
};

/// What a run without collectives was like on all its ranks (propagation_delay.hpp, consistency_index.hpp).
struct ConsistencyMetrics {
  std::vector<std::uint64_t> lags;      ///< blocks read at the start of steps, by their lag
  std::vector<double> blocked_seconds;  ///< by rank: in which the next step was not allowed yet
  std::vector<double> compute_seconds;  ///< by rank: in steps
  std::vector<std::pair<std::string, std::uint64_t>> bytes_by_kind;  ///< sent as messages: "put", "delta", "status"
  std::optional<double> propagation_p50_ms;  ///< publication to acknowledged installation, at each holder
  std::optional<double> propagation_p99_ms;
  std::uint64_t propagation_samples = 0;
  std::vector<std::pair<double, double>> consistency_index;  ///< seconds since training began, C
  std::optional<double> consistency_skew_ms;  ///< the largest from a marker's sending to a rank's copy, by their clocks
};

/// A run of several ranks, as the rank that writes the report saw it.
struct ReplicationFacts {
  std::string level = "strong";  ///< at the start
  std::string collectives;       ///< "gloo", "channel", "nccl"
  std::string schedule;          ///< "alternating", "summing", "rotating"
  std::string collective;        ///< what moves how, and the cost of another way
  std::uint32_t ranks = 1;
  std::uint32_t rounds = 0;                 ///< steps of a rank in a sweep
  double largest_load = 0.0;                ///< predicted work of a rank, as a multiple of the mean
  std::uint64_t least_bytes_per_epoch = 0;  ///< that the schedule can send of rows, a rank, for equal shares
  std::vector<std::uint64_t> bytes_sent;    ///< by this rank, in each epoch
  std::uint64_t bytes_sent_at_end = 0;      ///< by this rank, of the result
  double seconds = 0.0;                     ///< from the first step to the end
  double compute_seconds = 0.0;             ///< of them spent computing
  std::optional<PacingFacts> pacing;        ///< where steps were paced

  /// Of an asynchronous run.
  std::optional<ConsistencyMetrics> consistency;

  std::vector<std::string> links_in_the_clear;  ///< between machines, by address: "10.0.0.1 - 10.0.0.2"

  DialFacts dial{};
  SentinelFacts sentinel{};
  std::optional<LeaseFacts> leases{};
  std::optional<CriticalPath> critical_path;  ///< only for synchronous jobs whose workers never changed
  HotRowsFacts hot_rows{};
  bool is_partitioned = false;
  Side partitioned_side = Side::kUsers;
  std::uint64_t predicted_peak_bytes = 0;  ///< of this rank, when the job had its fewest workers
};

}  // namespace concerto
