// Limits the request rate of each client with the generic cell rate algorithm (ITU-T I.371), allowing a burst of one
// second. The caller supplies the time.
#pragma once

#include <algorithm>
#include <chrono>
#include <string>
#include <unordered_map>

namespace concerto::serve {

class RateLimit {
 public:
  using Time = std::chrono::steady_clock::time_point;

  /// `rate` is in requests per second, and 0 means no limit.
  explicit RateLimit(unsigned rate) : interval_(rate == 0 ? Time::duration::zero() : Time::duration(kBurst) / rate) {}

  [[nodiscard]] bool try_acquire(const std::string& client, Time now) {
    if (now >= forget_at_) {
      std::erase_if(due_, [now](const auto& one) { return one.second <= now; });
      forget_at_ = now + kBurst;
    }
    Time& due = due_[client];
    const Time next = std::max(due, now) + interval_;
    if (next > now + kBurst) return false;
    due = next;
    return true;
  }

 private:
  static constexpr std::chrono::seconds kBurst{1};
  Time::duration interval_;
  Time forget_at_;
  /// For each client, the time at which its accepted requests would end if they were spaced evenly at the allowed rate.
  std::unordered_map<std::string, Time> due_;
};

}  // namespace concerto::serve
