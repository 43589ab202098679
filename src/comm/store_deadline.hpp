// Deadlines for the calls of a store client. Another thread may move a deadline earlier, so a waiting thread must query
// it again each time it wakes up.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>

namespace concerto {

/// The time limit of each call of a store client (see `Store::limit_calls`). Thread-safe.
class StoreCallLimit {
 public:
  explicit StoreCallLimit(std::chrono::milliseconds limit) noexcept : limit_(limit) {}
  [[nodiscard]] std::chrono::milliseconds get() const noexcept { return limit_; }
  /// Lowers the limit. Does nothing if `limit` is above the current limit.
  void lower(std::chrono::milliseconds limit) noexcept {
    auto present = get();
    while (limit < present && !limit_.compare_exchange_weak(present, limit)) {
    }
  }

 private:
  std::atomic<std::chrono::milliseconds> limit_;
};

/// A deadline that is measured from the construction of this object. It counts as passed while `*is_interrupted` is
/// true. The `StoreCallLimit` and the flag must outlive this object.
class StoreDeadline {
 public:
  using Clock = std::chrono::steady_clock;

  explicit StoreDeadline(std::chrono::milliseconds limit, const std::atomic<bool>* is_interrupted = nullptr) noexcept
      : fixed_(limit), is_interrupted_(is_interrupted) {}
  explicit StoreDeadline(const StoreCallLimit& limit, const std::atomic<bool>* is_interrupted = nullptr) noexcept
      : of_calls_(&limit), is_interrupted_(is_interrupted) {}

  [[nodiscard]] Clock::time_point at() const noexcept {
    constexpr std::chrono::milliseconds kForEver = std::chrono::hours{24 * 365};  // The cap prevents overflow.
    if (is_interrupted_ != nullptr && *is_interrupted_) return began_;
    return began_ + std::min(of_calls_ != nullptr ? of_calls_->get() : fixed_, kForEver);
  }
  /// Returns the time `duration` from now, or the deadline if that is sooner.
  [[nodiscard]] Clock::time_point within(std::chrono::milliseconds duration) const noexcept {
    return std::min(at(), Clock::now() + duration);
  }
  /// Returns the remaining time, rounded up, or 0 once the deadline has passed.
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
