// Until when a client of a store waits. Another thread may bring that moment forward, so that whoever waits asks again
// each time it wakes.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>

namespace concerto {

/// The time that a client gives each call (Store::limit_calls). From any thread.
class StoreCallLimit {
 public:
  explicit StoreCallLimit(std::chrono::milliseconds limit) noexcept : limit_(limit) {}
  [[nodiscard]] std::chrono::milliseconds get() const noexcept { return limit_; }
  /// A limit above the present one changes nothing.
  void lower(std::chrono::milliseconds limit) noexcept {
    auto present = get();
    while (limit < present && !limit_.compare_exchange_weak(present, limit)) {
    }
  }

 private:
  std::atomic<std::chrono::milliseconds> limit_;
};

/// Counts from its construction, and has passed while `*is_interrupted`. What it is given outlives it.
class StoreDeadline {
 public:
  using Clock = std::chrono::steady_clock;

  explicit StoreDeadline(std::chrono::milliseconds limit, const std::atomic<bool>* is_interrupted = nullptr) noexcept
      : fixed_(limit), is_interrupted_(is_interrupted) {}
  explicit StoreDeadline(const StoreCallLimit& limit, const std::atomic<bool>* is_interrupted = nullptr) noexcept
      : of_calls_(&limit), is_interrupted_(is_interrupted) {}

  [[nodiscard]] Clock::time_point at() const noexcept {
    constexpr std::chrono::milliseconds kForEver = std::chrono::hours{24 * 365};  // and no overflow
    if (is_interrupted_ != nullptr && *is_interrupted_) return began_;
    return began_ + std::min(of_calls_ != nullptr ? of_calls_->get() : fixed_, kForEver);
  }
  /// `duration` from now, or the deadline if that is sooner.
  [[nodiscard]] Clock::time_point within(std::chrono::milliseconds duration) const noexcept {
    return std::min(at(), Clock::now() + duration);
  }
  /// Rounded up; 0 once it has passed.
  [[nodiscard]] std::chrono::milliseconds left() const noexcept {
    return std::max(std::chrono::ceil<std::chrono::milliseconds>(at() - Clock::now()), std::chrono::milliseconds{0});
  }
  [[nodiscard]] bool has_passed() const noexcept { return Clock::now() >= at(); }

 private:
  Clock::time_point began_ = Clock::now();
  std::chrono::milliseconds fixed_{0};
  const StoreCallLimit* of_calls_ = nullptr;
  const std::atomic<bool>* is_interrupted_;
};

}  // namespace concerto
