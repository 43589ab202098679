// Steps that can take long, such as reading a file or ranking users, and the log lines that show their progress.
#pragma once

#include <atomic>
#include <chrono>
#include <string>
#include <thread>

#include "concerto/base/log.hpp"

namespace concerto {

/// A step that is under way. If steps are nested, the outermost one is shown.
class LongStep {
 public:
  /// `advice` is logged once if the step is estimated to take more than six intervals of the `StepLog`, which is one
  /// minute by default.
  explicit LongStep(std::string name, std::string advice = {});
  ~LongStep();
  LongStep(const LongStep&) = delete;
  LongStep& operator=(const LongStep&) = delete;

  /// Records the fraction of the step that is done. Thread-safe.
  void set_progress(double fraction) noexcept;
  void set_progress(std::size_t done, std::size_t total) noexcept {
    set_progress(static_cast<double>(done) / static_cast<double>(total));
  }

 private:
  friend class StepLog;
  using Clock = std::chrono::steady_clock;

  std::string name_;
  std::string advice_;
  std::atomic<double> fraction_{0.0};
  Clock::time_point began_ = Clock::now();
  Clock::time_point shown_ = began_;
  bool is_listed_;
};

/// Logs the progress of this process's `LongStep` objects from a background thread. Only one may exist at a time.
class StepLog {
 public:
  /// A step is first shown after `interval`. `log` must outlive this object.
  explicit StepLog(const Log& log, std::chrono::milliseconds interval = std::chrono::seconds(10));
  ~StepLog();
  StepLog(const StepLog&) = delete;
  StepLog& operator=(const StepLog&) = delete;

 private:
  /// Returns an empty string if no line is due.
  [[nodiscard]] std::string next_line();

  std::chrono::milliseconds interval_;
  std::string given_advice_;
  std::jthread thread_;
};

}  // namespace concerto
