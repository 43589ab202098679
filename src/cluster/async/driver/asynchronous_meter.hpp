// Collects the measurements of an asynchronous worker: staleness, waiting time, bytes sent, propagation delays, and
// samples for the consistency index. It makes no decisions, and runs on the node's thread.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "cluster/async/driver/asynchronous_driver.hpp"
#include "cluster/async/driver/run_service.hpp"

namespace concerto {

class AsynchronousMeter {
 public:
  using Clock = std::chrono::steady_clock;

  /// All arguments must outlive this object. Time is measured from construction.
  AsynchronousMeter(const AsynchronousTrainer& trainer, const BlockPlan& plan, const AsynchronousRun& run,
                    AsynchronousOutcome& outcome);

  [[nodiscard]] double seconds() const;
  [[nodiscard]] RunCounters counters() const;
  /// Call this when the members in `outcome.record` have changed. Discards the consistency samples taken so far,
  /// because at the end of the run each sample is compared with that of the block's owner.
  void members_changed();
  /// Call this whenever `outcome.record` has been replaced.
  void owners_changed();
  /// Records that this worker has published a version of a block that it owns.
  void published(BlockId block, const Version& version);
  void sent(ReplicaMessageKind kind, std::size_t bytes);
  void sent(Rank peer, const ReplicaMessage& message, std::size_t bytes);
  void received(Rank peer, const ReplicaMessage& message);
  void step_begins(const AsynchronousNode& node, const BlockStep& step);
  void step_ended(const BlockStep& step, double seconds);
  void set_blocked(bool is_blocked);
  /// Takes a sample if one is due, and returns its number for the marker messages to the other workers. Called on the
  /// coordinator.
  [[nodiscard]] std::optional<std::uint64_t> sample_if_due();
  /// Takes the sample that a marker message requests. Returns false if the number is invalid.
  [[nodiscard]] bool sample_at_marker(std::uint64_t number);
  /// Writes the final measurements to the outcome.
  void finish();

 private:
  [[nodiscard]] ConsistencySamples make_empty_samples() const;
  void take_sample(std::uint64_t number, double seconds, std::int64_t sent_us);

  const AsynchronousTrainer& trainer_;
  const BlockPlan& plan_;
  const AsynchronousRun& run_;
  AsynchronousOutcome& outcome_;
  Clock::time_point origin_ = Clock::now();
  PropagationDelay propagation_;
  ConsistencySamples samples_;
  std::optional<double> blocked_since_;
  double work_of_sweep_ = 0.0;  ///< The work done so far in the current sweep.
  SweepClock passed_sweep_ = 0;
};

}  // namespace concerto
