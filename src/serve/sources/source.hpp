// Where views come from, each at the level that its request names.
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
  std::string version;      ///< that `eventual` gets; empty: none yet
  std::string trouble;      ///< why newer ones may not come; empty: nothing is wrong
  std::uint64_t loads = 0;  ///< of models, or of blocks of a job
  std::uint64_t failed_loads = 0;
  std::uint64_t cache_hits = 0;
  std::uint64_t cache_misses = 0;
  bool is_unreadable = false;                ///< Requests fail, because the files of the served model are damaged.
  std::optional<std::int64_t> trained_at{};  ///< of a model, in seconds since 1970
  std::optional<std::uint32_t> epoch{};      ///< of a job
  double overlap = 1.0;
};

[[nodiscard]] inline Refusal still_starting() {
  return {503, "starting", "the server is starting and has no model yet"};
}

/// Thread-safe. Both ways to a reading throw Refusal, and the Errors of files.
class Source {
 public:
  virtual ~Source() = default;
  /// Nothing where that takes waiting, for a disk or another process.
  [[nodiscard]] virtual std::optional<Reading> at_once(const Query& query) = 0;
  [[nodiscard]] virtual Reading awaited(const Query& query, Deadline deadline) = 0;
  [[nodiscard]] virtual SourceStatus status() const = 0;
  /// Reads the files of the ListRules again, in the background.
  virtual void reload_rules() = 0;
};

/// Answers in the place of a source while that is being loaded.
class PendingSource final : public Source {
 public:
  /// Once.
  void set(std::unique_ptr<Source> source) {
    source_ = std::move(source);
    is_set_ = true;
  }

  [[nodiscard]] std::optional<Reading> at_once(const Query& query) override { return loaded().at_once(query); }
  [[nodiscard]] Reading awaited(const Query& query, Deadline deadline) override {
    return loaded().awaited(query, deadline);
  }
  [[nodiscard]] SourceStatus status() const override {
    return is_set_ ? source_->status() : SourceStatus{"", "the model is being loaded"};
  }
  void reload_rules() override { loaded().reload_rules(); }

 private:
  [[nodiscard]] Source& loaded() const {
    if (!is_set_) throw still_starting();
    return *source_;
  }

  std::unique_ptr<Source> source_;
  std::atomic<bool> is_set_ = false;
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
