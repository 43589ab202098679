// Collects a worker's measurements from the threads that train, and reports them from a thread of its own.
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

/// Thread-safe. Only report_until waits.
class WorkerMeter {
 public:
  /// Training begins now.
  WorkerMeter(std::uint32_t epochs, std::uint64_t interactions);

  /// A step has ended that computed for `seconds`. The rest of the time since the last step counts as waiting.
  void computed(double seconds);
  /// A pass over this worker's rows has ended, and `work` is its size in a unit that all workers share.
  void passed(double work);
  void sent(std::uint64_t bytes);
  void read_with_staleness(std::uint32_t sweeps);
  void sampled(const ReplicaSketch& sketch);
  /// `last_epoch` replaces the planned number of epochs, unless it is 0.
  void finished_epoch(EpochPoint point, std::uint32_t last_epoch = 0);

  /// Always has `run`. The points of epochs are given out once, except for the newest.
  [[nodiscard]] WorkerProgress take();
  /// Calls `report` after each pass, epoch or sample, and otherwise every few seconds. The calls are at least
  /// `shortest_pause` apart, and up to two seconds in a run that has lasted for minutes.
  void report_until(const std::stop_token& stop, std::chrono::milliseconds shortest_pause,
                    const std::function<void()>& report);

 private:
  using Clock = std::chrono::steady_clock;
  void announce();

  std::mutex mutex_;
  std::condition_variable_any changed_;
  bool has_news_ = true;
  WorkerProgress progress_;
  RunProgress run_;
  std::optional<Clock::time_point> last_step_;
  double work_ = 0.0;
  std::deque<std::pair<double, double>> passes_{{0.0, 0.0}};            ///< compute time and work up to the last few
  std::deque<std::pair<std::uint32_t, Clock::time_point>> epoch_ends_;  ///< of the last few
  Clock::time_point began_ = Clock::now();
};

}  // namespace concerto::monitor
