// Operations, pending and ended, and the communicator's one failure.
#include "comm/collectives/operation_book.hpp"

#include <ranges>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "base/check.hpp"

namespace concerto {

Record OperationBook::open(const OperationTag& tag) {
  auto record = std::make_shared<OperationRecord>(tag, OperationRecord::Clock::now() + limits_.operation);
  std::unique_lock lock(mutex_);
  ++counters_.operations;
  if (failure_) {
    ++counters_.interrupted_operations;
    record->state_ = OperationState::kFailed;
    announce_change(lock);
  } else {
    pending_.push_back(record);
  }
  return record;
}

void OperationBook::announce_change(std::unique_lock<std::mutex>& lock) {
  const std::function<void()> notify = notify_;
  lock.unlock();
  changed_.notify_all();
  if (notify) notify();
}

void OperationBook::complete(const Record& record) {
  std::unique_lock lock(mutex_);
  record->is_executed_ = true;
  bool is_blocked = false;  // An earlier operation among all workers is still running.
  std::erase_if(pending_, [&](const Record& one) {
    const bool is_ordered = one->tag_.kind != OperationKind::kTransfer;
    is_blocked = is_blocked || (is_ordered && !one->is_executed_);
    const bool ends = is_ordered ? !is_blocked : one->is_executed_;
    if (ends) one->state_ = OperationState::kDone;
    return ends;
  });
  announce_change(lock);
}

void OperationBook::drop_all() {
  CONCERTO_CHECK(failed(), "operations are dropped although nothing has failed");
  std::unique_lock lock(mutex_);
  if (pending_.empty()) return;
  for (const Record& record : std::exchange(pending_, {})) record->state_ = OperationState::kFailed;
  announce_change(lock);
}

bool OperationBook::fail(CommFailure failure) {
  const std::scoped_lock lock(mutex_);
  if (failure_) return false;
  failure_ = std::move(failure);
  counters_.interrupted_operations += pending_.size();
  failed_.store(true, std::memory_order_release);
  return true;
}

bool OperationBook::fail(const OperationTag& tag, FailureKind kind, const std::string& what,
                         std::vector<Rank> suspects) {
  return fail({{kind, fmt::format("{}: {}", to_string(tag), what)}, tag, std::move(suspects)});
}

std::optional<CommFailure> OperationBook::failure() const {
  const std::lock_guard lock(mutex_);
  return failure_;
}

bool OperationBook::has_pending() const {
  const std::lock_guard lock(mutex_);
  return !pending_.empty();
}

Result<void> OperationBook::wait(const OperationHandle& operation) {
  std::unique_lock lock(mutex_);
  changed_.wait(lock, [&] { return operation->state() != OperationState::kPending; });
  if (operation->state() == OperationState::kDone) return {};
  return failure_->failure;
}

void OperationBook::set_notify(std::function<void()> notify) {
  const std::lock_guard lock(mutex_);
  notify_ = std::move(notify);
}

OperationRecord::Clock::time_point OperationBook::expire(
    const std::function<std::vector<Rank>(const Record&)>& awaited) {
  const auto now = OperationRecord::Clock::now();
  std::unique_lock lock(mutex_);
  if (pending_.empty()) return now + limits_.operation;
  const Record oldest = pending_.front();
  lock.unlock();
  // Progress is looked up only when it matters, because the lookup may take a lock.
  const auto deadline = now < oldest->deadline_ ? oldest->deadline_ : extended(oldest->deadline_);
  if (now < deadline) return deadline;
  const std::vector<Rank> suspects = awaited(oldest);
  const auto ranks = suspects | std::views::transform([&](Rank place) { return formation_.rank_at(place); });
  const std::string what =
      suspects.empty() ? "not completed" : fmt::format("no data from rank {}", fmt::join(ranks, " or rank "));
  fail(oldest->tag_, FailureKind::kTimeout, fmt::format("{} within {} ms", what, limits_.operation.count()), suspects);
  return now;
}

void OperationBook::count_bytes(OperationRecord& record, std::uint64_t sent, std::uint64_t received) {
  const std::scoped_lock lock(mutex_);
  record.moved_ += sent + received;
  counters_.bytes_sent += sent;
  counters_.bytes_received += received;
}

void OperationBook::count_messages(std::uint64_t messages) {
  const std::scoped_lock lock(mutex_);
  counters_.messages_sent += messages;
}

CommCounters OperationBook::counters() const noexcept {
  const std::scoped_lock lock(mutex_);
  return counters_;
}

}  // namespace concerto
