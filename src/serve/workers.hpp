// Threads that take work from one queue, in its order.
#pragma once

#include <condition_variable>
#include <deque>
#include <functional>
#include <mutex>
#include <stop_token>
#include <thread>
#include <utility>
#include <vector>

namespace concerto::serve {

/// Thread-safe. What waits at its end is done first.
class Workers {
 public:
  /// Must not throw.
  using Work = std::function<void(unsigned worker)>;

  explicit Workers(unsigned count) {
    for (unsigned worker = 0; worker < count; ++worker) {
      threads_.emplace_back([this, worker](const std::stop_token& stop) { run(worker, stop); });
    }
  }

  void push(Work work) {
    const std::scoped_lock lock(mutex_);
    waiting_.push_back(std::move(work));
    changed_.notify_one();
  }

 private:
  void run(unsigned worker, const std::stop_token& stop) {
    std::unique_lock lock(mutex_);
    while (changed_.wait(lock, stop, [this] { return !waiting_.empty(); })) {
      Work work = std::move(waiting_.front());
      waiting_.pop_front();
      lock.unlock();
      std::exchange(work, nullptr)(worker);
      lock.lock();
    }
  }

  std::mutex mutex_;
  std::condition_variable_any changed_;
  std::deque<Work> waiting_;
  std::vector<std::jthread> threads_;
};

}  // namespace concerto::serve
