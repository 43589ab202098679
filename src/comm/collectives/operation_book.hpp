// What a communicator knows of its operations: which are pending, why it failed, how many bytes went; and the waiting
// for any of that to change. Every implementation keeps its operations in one.
//
// The first failure is the communicator's for good. It does not end operations by itself: whoever executes one gives
// its buffers up first and then drops it, so that a handle that says failed is one whose buffers are no longer used.
#pragma once

#include <algorithm>
#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "concerto/base/ids.hpp"

#include "base/result.hpp"
#include "comm/communicator.hpp"
#include "comm/formation.hpp"

namespace concerto {

/// An operation, to its caller a handle. Thread-safe.
class OperationRecord final : public Operation {
 public:
  using Clock = std::chrono::steady_clock;
  OperationRecord(const OperationTag& tag, Clock::time_point deadline) : tag_(tag), deadline_(deadline) {}

  [[nodiscard]] OperationState state() const noexcept override { return state_.load(std::memory_order_acquire); }
  [[nodiscard]] std::uint64_t bytes_moved() const noexcept override { return moved_.load(std::memory_order_relaxed); }

  [[nodiscard]] const OperationTag& tag() const noexcept { return tag_; }

 private:
  friend class OperationBook;
  const OperationTag tag_;
  const Clock::time_point deadline_;
  std::atomic<OperationState> state_{OperationState::kPending};
  std::atomic<std::uint64_t> moved_{0};
  bool is_executed_ = false;  ///< and waits for those before it; guarded by the book
};
using Record = std::shared_ptr<OperationRecord>;

/// Thread-safe.
class OperationBook {
 public:
  explicit OperationBook(const CommLimits& limits, Formation formation = {})
      : limits_(limits), formation_(std::move(formation)) {}

  /// By which failures name ranks.
  [[nodiscard]] const Formation& formation() const noexcept { return formation_; }

  /// A new operation: pending, or failed where the communicator has failed.
  [[nodiscard]] Record open(const OperationTag& tag);
  /// Its execution has ended well. One among all ranks is done once those before it are, and fails if one of them does.
  void complete(const Record& record);
  /// Fails all pending operations. The communicator must have failed, and must have stopped using their buffers.
  void drop_all();

  /// True if this is the communicator's failure, false if it had one.
  bool fail(CommFailure failure);
  /// A failure of this kind in this operation: "KIND (TAG): what".
  bool fail(const OperationTag& tag, FailureKind kind, const std::string& what, std::vector<Rank> suspects = {});
  [[nodiscard]] bool failed() const noexcept { return failed_.load(std::memory_order_acquire); }
  [[nodiscard]] std::optional<CommFailure> failure() const;
  [[nodiscard]] bool has_pending() const;

  /// Blocks until `operation` is done or failed.
  [[nodiscard]] Result<void> wait(const OperationHandle& operation);
  /// Called with no lock held after an operation has been completed or dropped.
  void set_notify(std::function<void()> notify);

  /// Moves a deadline back for as long as workers make progress.
  [[nodiscard]] OperationRecord::Clock::time_point extended(OperationRecord::Clock::time_point deadline) const {
    return limits_.last_progress ? std::max(deadline, limits_.last_progress() + limits_.operation) : deadline;
  }
  /// Fails the communicator if an operation is past its deadline, and suspects the workers that `awaited` returns for
  /// it. Returns the earliest time at which an operation can expire, including those that have not been opened yet.
  OperationRecord::Clock::time_point expire(const std::function<std::vector<Rank>(const Record&)>& awaited);

  /// Counts payload of an operation.
  void count_bytes(OperationRecord& record, std::uint64_t sent, std::uint64_t received);
  void count_messages(std::uint64_t messages);
  [[nodiscard]] CommCounters counters() const noexcept;

 private:
  /// Releases the lock, and then tells the waiting threads and the callback that an operation has ended.
  void announce_change(std::unique_lock<std::mutex>& lock);

  const CommLimits limits_;
  const Formation formation_;
  mutable std::mutex mutex_;
  std::condition_variable changed_;
  std::deque<Record> pending_;  ///< in the order in which they were opened, which is that of their deadlines
  std::optional<CommFailure> failure_;
  std::function<void()> notify_;
  std::atomic<bool> failed_{false};
  CommCounters counters_;
};

}  // namespace concerto
