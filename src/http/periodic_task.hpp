// Helpers for background threads that run a task at regular intervals.
#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>
#include <utility>

namespace concerto::serve {

/// Waits for `time`, and returns false if a stop is requested first.
inline bool sleep_unless_stopped(std::chrono::nanoseconds time, const std::stop_token& stop) {
  std::mutex mutex;
  std::unique_lock lock(mutex);
  return !std::condition_variable_any().wait_for(lock, stop, time, [&] { return stop.stop_requested(); });
}

[[nodiscard]] inline std::jthread run_every_second(std::function<void()> chore) {
  return std::jthread([chore = std::move(chore)](const std::stop_token& stop) {
    while (sleep_unless_stopped(std::chrono::seconds(1), stop)) chore();
  });
}

}  // namespace concerto::serve
