// The interface that provides each request with a view of the model at the requested consistency level.
#pragma once

#include <atomic>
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
  std::string version;      ///< The version that `eventual` reads get, or empty if there is none yet.
  std::string error;        ///< Why newer versions cannot be loaded, or empty if all is well.
  std::uint64_t loads = 0;  ///< The number of models loaded or, for a job, of batches of item factors fetched.
  std::uint64_t failed_loads = 0;
  std::uint64_t cache_hits = 0;
  std::uint64_t cache_misses = 0;
  bool is_unreadable = false;                ///< Whether requests fail because the served model's files are damaged.
  std::optional<std::int64_t> trained_at{};  ///< When a saved model was trained, in seconds since 1970.
  std::optional<std::uint32_t> epoch{};      ///< For a running job, the epoch of the oldest item factors.
  double overlap = 1.0;
};

[[nodiscard]] inline Refusal starting_refusal() {
  return {503, "starting", "the server is starting and has no model yet"};
}

/// A saved model or a running job to serve from. Thread-safe. `try_read` and `read_blocking` throw Refusal, or Error if
/// a file cannot be read.
class Source {
 public:
  virtual ~Source() = default;
  /// Returns the data from which to answer the query, or nullopt if that would require waiting for storage or another
  /// process.
  [[nodiscard]] virtual std::optional<Reading> try_read(const Query& query) = 0;
  [[nodiscard]] virtual Reading read_blocking(const Query& query, Deadline deadline) = 0;
  [[nodiscard]] virtual SourceStatus status() const = 0;
  /// Reloads the files of the `ListRules` in the background.
  virtual void reload_rules() = 0;
};

/// Stands in for a source that is still being loaded. It rejects reads until `set` is called, and then forwards all
/// calls.
class PendingSource final : public Source {
 public:
  /// Installs the loaded source. Call it only once.
  void set(std::unique_ptr<Source> source) {
    source_ = std::move(source);
    is_set_ = true;
  }

  [[nodiscard]] std::optional<Reading> try_read(const Query& query) override { return loaded_source().try_read(query); }
  [[nodiscard]] Reading read_blocking(const Query& query, Deadline deadline) override {
    return loaded_source().read_blocking(query, deadline);
  }
  [[nodiscard]] SourceStatus status() const override {
    return is_set_ ? source_->status() : SourceStatus{"", "the model is being loaded"};
  }
  void reload_rules() override { loaded_source().reload_rules(); }

 private:
  [[nodiscard]] Source& loaded_source() const {
    if (!is_set_) throw starting_refusal();
    return *source_;
  }

  std::unique_ptr<Source> source_;
  std::atomic<bool> is_set_ = false;
};

/// A small LRU cache of the versions that clients requested with the level `at=VERSION`. Thread-safe.
class VersionCache {
 public:
  /// Returns the cached view, or null if there is none.
  [[nodiscard]] std::shared_ptr<const View> find(const std::string& key) {
    const std::scoped_lock lock(mutex_);
    for (auto at = views_.begin(); at != views_.end(); ++at) {
      if (at->first != key) continue;
      views_.splice(views_.begin(), views_, at);
      return at->second;
    }
    return nullptr;
  }

  /// Returns the cached view, or else calls `load` and caches the result. Only one load runs at a time. Throws Refusal
  /// if another load is still running at the deadline.
  [[nodiscard]] std::shared_ptr<const View> find_or_load(const std::string& key, Deadline deadline,
                                                         const std::function<std::shared_ptr<const View>()>& load) {
    if (auto view = find(key)) return view;
    const std::unique_lock turn(loading_,
                                std::chrono::system_clock::now() + (deadline - std::chrono::steady_clock::now()));
    if (!turn) throw Refusal(503, "loading", "another version is being loaded");
    if (auto view = find(key)) return view;
    std::unique_lock lock(mutex_);
    if (views_.size() == kMaxVersions) views_.pop_back();
    lock.unlock();
    std::shared_ptr<const View> view = load();
    lock.lock();
    views_.emplace_front(key, view);
    return view;
  }

 private:
  static constexpr std::size_t kMaxVersions = 2;
  std::timed_mutex loading_;
  std::mutex mutex_;
  std::list<std::pair<std::string, std::shared_ptr<const View>>> views_;
};

}  // namespace concerto::serve
