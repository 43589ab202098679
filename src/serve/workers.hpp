// Threads that take the work of clients in turn, and each client's in its order.
#pragma once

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

  void push(const std::string& client, Work work) {
    const std::scoped_lock lock(mutex_);
    waiting_[client].push_back(std::move(work));
    changed_.notify_one();
  }

 private:
  void run(unsigned worker, const std::stop_token& stop) {
    std::unique_lock lock(mutex_);
    while (changed_.wait(lock, stop, [this] { return !waiting_.empty(); })) {
      auto next = waiting_.upper_bound(last_client_);
      if (next == waiting_.end()) next = waiting_.begin();
      last_client_ = next->first;
      Work work = std::move(next->second.front());
      next->second.pop_front();
      if (next->second.empty()) waiting_.erase(next);
      lock.unlock();
      std::exchange(work, nullptr)(worker);
      lock.lock();
    }
  }

  std::mutex mutex_;
  std::condition_variable_any changed_;
  std::map<std::string, std::deque<Work>> waiting_;
  std::string last_client_;
  std::vector<std::jthread> threads_;
};

}  // namespace concerto::serve
