// Collects a worker's measurements from the training threads, so that a separate thread can report them.
#pragma once

#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <mutex>
#include <optional>
#include <stop_token>
#include <utility>

#include "monitor/progress.hpp"

namespace concerto::monitor {

/// Accumulates the progress report of one worker. Thread-safe. Only `report_until` blocks.
class WorkerMeter {
 public:
  /// Takes the current time as the start of training.
  WorkerMeter(std::uint32_t epochs, std::uint64_t interactions);

  /// Records a step that computed for `seconds`. The rest of the time since the previous step counts as waiting.
  void record_step(double seconds);
  /// Records the end of a pass over this worker's rows. `work` is its size, in a unit that all workers share.
  void record_pass(double work);
  void record_bytes_sent(std::uint64_t bytes);
  void record_staleness(std::uint32_t sweeps);
  void record_consistency(double index);
  /// Records the end of an epoch. A nonzero `last_epoch` replaces the planned number of epochs.
  void record_epoch(EpochPoint point, std::uint32_t last_epoch = 0);

  /// Returns the current report, in which `run` is always set. Each evaluated epoch appears in at most one report,
  /// except that the latest one is repeated.
  [[nodiscard]] WorkerProgress take_report();
  /// Until `stop` is requested, calls `report` after each recorded pass or epoch, and otherwise every few
  /// seconds. The calls are at least `shortest_pause` apart. That minimum grows with the age of the run, up to two
  /// seconds.
  void report_until(const std::stop_token& stop, std::chrono::milliseconds shortest_pause,
                    const std::function<void()>& report);

 private:
  using Clock = std::chrono::steady_clock;
  void wake_reporter();

  std::mutex mutex_;
  std::condition_variable_any changed_;
  bool has_update_ = true;
  WorkerProgress progress_;
  RunProgress run_;
  std::optional<Clock::time_point> last_step_;
  double work_ = 0.0;
  /// The cumulative compute time and work at the ends of the last few passes.
  std::deque<std::pair<double, double>> passes_{{0.0, 0.0}};
  /// The numbers and end times of the last few epochs.
  std::deque<std::pair<std::uint32_t, Clock::time_point>> epoch_ends_;
  Clock::time_point began_ = Clock::now();
};

}  // namespace concerto::monitor
