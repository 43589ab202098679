// What the driver of an asynchronous node measures while it goes: lags, waiting, bytes, propagation delays, and samples
// for the consistency index. It decides nothing. On the node's thread.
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

  /// All outlive this. Time begins here.
  AsynchronousMeter(const AsynchronousTrainer& trainer, const BlockPlan& plan, const AsynchronousRun& run,
                    AsynchronousOutcome& outcome);

  [[nodiscard]] double seconds() const;
  [[nodiscard]] RunCounters counters() const;
  /// `outcome.record` has other members. Samples begin anew: they are compared with the owners', at the end.
  void members_changed();
  /// `outcome.record` is another.
  void owners_changed();
  /// This rank, the owner, has made a version.
  void published(BlockId block, const Version& version);
  void sent(ReplicaMessageKind kind, std::size_t bytes);
  void sent(Rank peer, const ReplicaMessage& message, std::size_t bytes);
  void received(Rank peer, const ReplicaMessage& message);
  void step_begins(const AsynchronousNode& node, const BlockStep& step);
  void step_ended(const BlockStep& step, double seconds);
  void set_blocked(bool is_blocked);
  /// On the coordinator: takes the sample that is due, and returns its number for the others' markers.
  [[nodiscard]] std::optional<std::uint64_t> sample_if_due();
  /// False: no sample can have that number.
  [[nodiscard]] bool sample_at_marker(std::uint64_t number);
  /// Completes the outcome.
  void finish();

 private:
  [[nodiscard]] ConsistencySamples no_samples() const;
  void take_sample(std::uint64_t number, double seconds, std::int64_t sent_us);

  const AsynchronousTrainer& trainer_;
  const BlockPlan& plan_;
  const AsynchronousRun& run_;
  AsynchronousOutcome& outcome_;
  Clock::time_point origin_ = Clock::now();
  PropagationDelay propagation_;
  ConsistencySamples samples_;
  std::optional<double> blocked_since_;
  double work_of_sweep_ = 0.0;  ///< so far
  SweepClock passed_sweep_ = 0;
};

}  // namespace concerto
