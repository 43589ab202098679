// A scoped timer for the durations in reports.
#pragma once

#include <chrono>

namespace concerto {

/// Adds the time between its construction and its destruction, in seconds, to `sum`.
class Stopwatch {
 public:
  explicit Stopwatch(double& sum) noexcept : sum_(sum) {}
  Stopwatch(const Stopwatch&) = delete;
  Stopwatch& operator=(const Stopwatch&) = delete;
  ~Stopwatch() { sum_ += std::chrono::duration<double>(std::chrono::steady_clock::now() - begin_).count(); }

 private:
  double& sum_;
  std::chrono::steady_clock::time_point begin_ = std::chrono::steady_clock::now();
};

}  // namespace concerto
