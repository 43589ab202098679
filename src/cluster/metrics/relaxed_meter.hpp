// Collects a worker's measurements of the relaxed levels over the whole job, and adds up those of all workers.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <vector>

#include "base/team.hpp"
#include "cluster/metrics/propagation_delay.hpp"
#include "cluster/metrics/replication_facts.hpp"
#include "cluster/relaxed/deadlines.hpp"

namespace concerto {

namespace monitor {
class WorkerMeter;
}  // namespace monitor

/// Use it from one thread at a time.
class RelaxedMeter {
 public:
  /// `clock` returns the seconds since training began. The consistency index has one value for each `sample_seconds`,
  /// or none if that is 0. `live` may be null.
  RelaxedMeter(std::function<double()> clock, double sample_seconds, monitor::WorkerMeter* live);

  void record_message(const PeerMessage& message, std::size_t head_bytes);
  void record_figures(const DeadlineFigures& figures);
  /// Records how far late rows have moved this worker's copies, relative to their norm. It is 0 if none were late.
  void record_drift(double drift);
  /// Records that such a drift has made this worker call for a barrier, and that the barrier has taken place.
  void begin_synchronization(double drift);
  void end_synchronization();

  /// All members of `team` call this together. `facts` must already have this worker's seconds.
  void gather(const data::Team& team, ReplicationFacts& facts) const;

 private:
  /// The kinds of bytes in the report.
  enum Kind : std::uint8_t { kRows, kSums, kStatus, kKinds };

  std::function<double()> clock_;
  double sample_seconds_;
  monitor::WorkerMeter* live_;
  std::array<std::uint64_t, kKinds> bytes_{};
  std::vector<std::uint64_t> lags_;
  DurationHistogram delays_;
  double held_seconds_ = 0.0;
  double longest_absence_ = 0.0;
  std::vector<double> drifts_;  ///< The largest drift in each interval of `sample_seconds_`.
  double peak_drift_ = 0.0;
  std::vector<SentinelFacts::ForcedSynchronization> synchronizations_;
};

}  // namespace concerto
