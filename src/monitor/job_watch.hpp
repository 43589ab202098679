// A JobHistory for several threads, which can follow a job's store.
#pragma once

#include <mutex>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "concerto/comm/store.hpp"

#include "monitor/job_history.hpp"

namespace concerto::monitor {

class JobWatch {
 public:
  JobWatch(std::string job, std::string stage) : history_(std::move(job), std::move(stage)) {}

  /// Calls `use` with the history, while no other thread has it.
  template <class Use>
  auto with(const Use& use) {
    const std::scoped_lock lock(mutex_);
    return use(history_);
  }

  /// From now on, two threads read what the workers write to `store`, which must outlive this. Call it once.
  void follow(Store& store);
  /// Reads the reports that may not have arrived yet. Does nothing if the store does not answer.
  void catch_up(Store& store);

 private:
  void take(const StoreEntry& entry, bool is_news);
  [[nodiscard]] bool follow_keys(Store& store, std::string_view prefix, const std::stop_token& stop);

  std::mutex mutex_;
  JobHistory history_;
  std::vector<std::jthread> threads_;
};

}  // namespace concerto::monitor
