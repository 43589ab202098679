// A thread pool that schedules the requests of different clients round-robin.
#pragma once

#include <algorithm>
#include <chrono>
#include <condition_variable>
#include <deque>
#include <functional>
#include <map>
#include <mutex>
#include <stop_token>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace concerto::serve {

/// Runs each client's jobs in FIFO order, except under overload. After a job is dropped as late, the newest jobs run
/// first for one second, because the oldest ones would finish too late as well. Thread-safe. The destructor finishes
/// the queued jobs.
template <class Job>
class FairThreadPool {
 public:
  /// The callbacks of the pool. Neither may throw.
  struct Handlers {
    /// Ends a job whose result is no longer awaited, and returns whether it did.
    std::function<bool(const Job&)> drop_if_late;
    std::function<void(std::vector<Job>, unsigned worker)> work;
  };

  /// Starts `count` threads. Each takes up to `batch` waiting jobs at once.
  FairThreadPool(unsigned count, std::size_t batch, Handlers handlers)
      : handlers_(std::move(handlers)), batch_(batch), idle_(count) {
    for (unsigned worker = 0; worker < count; ++worker) {
      threads_.emplace_back([this, worker](const std::stop_token& stop) { run(worker, stop); });
    }
  }

  void push(const std::string& client, Job job) {
    const std::scoped_lock lock(mutex_);
    waiting_[client].push_back(std::move(job));
    ++count_;
    changed_.notify_one();
  }

 private:
  using Clock = std::chrono::steady_clock;

  void run(unsigned worker, const std::stop_token& stop) {
    std::unique_lock lock(mutex_);
    while (changed_.wait(lock, stop, [this] { return count_ > 0; })) {
      std::vector<Job> jobs;
      const std::size_t share = std::min(batch_, (count_ + idle_ - 1) / idle_);
      while (jobs.size() < share && count_ > 0) take_next(jobs);
      --idle_;
      lock.unlock();
      handlers_.work(std::move(jobs), worker);
      lock.lock();
      ++idle_;
    }
  }

  void take_next(std::vector<Job>& jobs) {
    constexpr std::chrono::seconds kOverloadMemory{1};
    auto next = waiting_.upper_bound(last_client_);
    if (next == waiting_.end()) next = waiting_.begin();
    std::deque<Job>& queue = next->second;
    const bool is_dropped = handlers_.drop_if_late(queue.front());
    const bool takes_newest = !is_dropped && Clock::now() < overloaded_until_;
    if (is_dropped) {
      overloaded_until_ = Clock::now() + kOverloadMemory;
    } else if (!takes_newest || !handlers_.drop_if_late(queue.back())) {
      jobs.push_back(std::move(takes_newest ? queue.back() : queue.front()));
      last_client_ = next->first;
    }
    takes_newest ? queue.pop_back() : queue.pop_front();
    --count_;
    if (queue.empty()) waiting_.erase(next);
  }

  Handlers handlers_;
  std::size_t batch_;
  std::mutex mutex_;
  std::condition_variable_any changed_;
  std::map<std::string, std::deque<Job>> waiting_;
  std::size_t count_ = 0;
  std::size_t idle_;
  std::string last_client_;
  Clock::time_point overloaded_until_;
  std::vector<std::jthread> threads_;
};

}  // namespace concerto::serve
