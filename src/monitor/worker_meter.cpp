// Implements `WorkerMeter`. Rates are averaged over a short window, so that they react when a worker slows down.
#include "monitor/worker_meter.hpp"

#include <algorithm>

namespace concerto::monitor {
namespace {

constexpr std::size_t kPassesInWindow = 4;
constexpr std::size_t kEpochsInWindow = 10;
constexpr std::size_t kMostPointsInReport = 16;
constexpr std::chrono::milliseconds kLongestPause{2'000};
constexpr std::chrono::milliseconds kIdleReportInterval{3'000};

double to_seconds(std::chrono::steady_clock::duration time) {
  return std::chrono::duration<double>(time).count();
}

}  // namespace

WorkerMeter::WorkerMeter(std::uint32_t epochs, std::uint64_t interactions)
    : run_{.epochs = epochs, .interactions = interactions, .epoch_time = seconds_since_1970()} {}

void WorkerMeter::wake_reporter() {
  if (!std::exchange(has_update_, true)) changed_.notify_all();
}

void WorkerMeter::record_step(double seconds) {
  const std::scoped_lock lock(mutex_);
  const Clock::time_point now = Clock::now();
  progress_.compute_seconds += seconds;
  if (const auto last = std::exchange(last_step_, now)) {
    progress_.waiting_seconds += std::max(to_seconds(now - *last) - seconds, 0.0);
  } else {
    began_ = now - std::chrono::duration_cast<Clock::duration>(std::chrono::duration<double>(seconds));
  }
}

void WorkerMeter::record_pass(double work) {
  const std::scoped_lock lock(mutex_);
  work_ += work;
  passes_.emplace_back(progress_.compute_seconds, work_);
  if (passes_.size() > kPassesInWindow + 1) passes_.pop_front();
  const auto [seconds_before, work_before] = passes_.front();
  if (work_ > work_before) progress_.pace = (progress_.compute_seconds - seconds_before) / (work_ - work_before);
  wake_reporter();
}

void WorkerMeter::record_bytes_sent(std::uint64_t bytes) {
  const std::scoped_lock lock(mutex_);
  progress_.bytes_sent += bytes;
}

void WorkerMeter::record_staleness(std::uint32_t sweeps) {
  const std::scoped_lock lock(mutex_);
  progress_.staleness = sweeps;
}

void WorkerMeter::record_consistency(double index) {
  const std::scoped_lock lock(mutex_);
  progress_.consistency = index;
}

void WorkerMeter::record_epoch(EpochPoint point, std::uint32_t last_epoch) {
  const std::scoped_lock lock(mutex_);
  const Clock::time_point now = Clock::now();
  if (point.epoch <= run_.epoch) {  // The run was rolled back.
    epoch_ends_.clear();
    std::erase_if(run_.points, [&](const EpochPoint& other) { return other.epoch >= point.epoch; });
  }
  if (run_.epoch == 0) epoch_ends_.emplace_back(point.epoch - 1, began_);
  epoch_ends_.emplace_back(point.epoch, now);
  if (epoch_ends_.size() > kEpochsInWindow + 1) epoch_ends_.pop_front();
  if (const auto [first, then] = epoch_ends_.front(); point.epoch > first)
    run_.epoch_seconds = to_seconds(now - then) / (point.epoch - first);
  run_.epoch = point.epoch;
  if (last_epoch > 0) run_.epochs = last_epoch;
  run_.epoch_time = seconds_since_1970();
  if (point.loss || !point.test.empty() || !point.validation.empty()) {
    if (run_.points.size() == kMostPointsInReport) run_.points.pop_back();
    run_.points.push_back(std::move(point));
  }
  wake_reporter();
}

WorkerProgress WorkerMeter::take_report() {
  const std::scoped_lock lock(mutex_);
  WorkerProgress progress = progress_;
  progress.time = seconds_since_1970();
  progress.run = run_;
  if (!run_.points.empty()) run_.points.erase(run_.points.begin(), run_.points.end() - 1);
  return progress;
}

void WorkerMeter::report_until(const std::stop_token& stop, std::chrono::milliseconds shortest_pause,
                               const std::function<void()>& report) {
  constexpr int kShareOfAge = 200;
  const Clock::time_point began = Clock::now();
  std::unique_lock lock(mutex_);
  while (changed_.wait_for(lock, stop, kIdleReportInterval, [this] { return has_update_; }), !stop.stop_requested()) {
    has_update_ = false;
    lock.unlock();
    report();
    lock.lock();
    const auto by_age = std::min<Clock::duration>((Clock::now() - began) / kShareOfAge, kLongestPause);
    changed_.wait_for(lock, stop, std::max<Clock::duration>(shortest_pause, by_age), [] { return false; });
  }
}

}  // namespace concerto::monitor
