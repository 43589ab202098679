// A thread-safe wrapper of `JobHistory` that can keep itself up to date from a job's key-value store.
#pragma once

#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "comm/store.hpp"
#include "monitor/job_history.hpp"

namespace concerto::monitor {

class JobWatch {
 public:
  JobWatch(std::string job, std::string stage) : history_(std::move(job), std::move(stage)) {}

  /// Calls `use` with the history while holding the lock, and returns its result.
  template <class Use>
  auto with_history(const Use& use) {
    const std::scoped_lock lock(mutex_);
    return use(history_);
  }

  /// Starts two threads that watch `store` for membership views and progress reports. `store` must outlive this object.
  /// Call it only once.
  void start_watching(Store& store);
  /// Reads the current membership views and progress reports directly from `store`, in case the threads that watch it
  /// lag behind. Gives up if the store does not respond.
  void catch_up(Store& store);

 private:
  void apply_entry(const StoreEntry& entry, bool is_news);
  [[nodiscard]] bool watch_keys(Store& store, std::string_view prefix, const std::stop_token& stop);

  std::mutex mutex_;
  JobHistory history_;
  std::vector<std::jthread> threads_;
};

}  // namespace concerto::monitor
