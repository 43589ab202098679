// Where views come from, each at the level that its request names.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "serve/views/query.hpp"
#include "serve/views/row_cache.hpp"
#include "serve/views/view.hpp"

namespace concerto::serve {

struct SourceStatus {
  std::string version;      ///< that `eventual` gets; empty: none yet
  std::string trouble;      ///< why newer ones may not come; empty: nothing is wrong
  std::uint64_t loads = 0;  ///< of models, or of blocks of a job
  std::uint64_t failed_loads = 0;
  std::uint64_t cache_hits = 0;
  std::uint64_t cache_misses = 0;
};

/// Thread-safe. Both ways to a reading throw Refusal, and the Errors of files.
class Source {
 public:
  virtual ~Source() = default;
  /// Nothing where that takes waiting, for a disk or another process.
  [[nodiscard]] virtual std::optional<Reading> at_once(const Query& query) = 0;
  [[nodiscard]] virtual Reading awaited(const Query& query, Deadline deadline) = 0;
  [[nodiscard]] virtual SourceStatus status() const = 0;
};

/// The few versions that were last asked for by name. Thread-safe.
class NamedViews {
 public:
  /// Null where it is not held.
  [[nodiscard]] std::shared_ptr<const View> find(const std::string& key) {
    const std::scoped_lock lock(mutex_);
    for (auto at = views_.begin(); at != views_.end(); ++at) {
      if (at->first != key) continue;
      views_.splice(views_.begin(), views_, at);
      return at->second;
    }
    return nullptr;
  }

  /// One is loaded at a time.
  [[nodiscard]] std::shared_ptr<const View> find_or_load(const std::string& key, Deadline deadline,
                                                         const std::function<std::shared_ptr<const View>()>& load) {
    if (auto view = find(key)) return view;
    const std::unique_lock turn(loading_,
                                std::chrono::system_clock::now() + (deadline - std::chrono::steady_clock::now()));
    if (!turn) throw Refusal(503, "loading", "another version is being loaded");
    if (auto view = find(key)) return view;
    std::unique_lock lock(mutex_);
    if (views_.size() == kMost) views_.pop_back();
    lock.unlock();
    std::shared_ptr<const View> view = load();
    lock.lock();
    views_.emplace_front(key, view);
    return view;
  }

 private:
  static constexpr std::size_t kMost = 2;
  std::timed_mutex loading_;
  std::mutex mutex_;
  std::list<std::pair<std::string, std::shared_ptr<const View>>> views_;
};

}  // namespace concerto::serve
