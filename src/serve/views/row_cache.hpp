// The rows that were asked for last, up to so many bytes.
#pragma once

#include <atomic>
#include <cstdint>
#include <list>
#include <mutex>
#include <optional>
#include <unordered_map>
#include <utility>

#include "concerto/base/ids.hpp"

namespace concerto::serve {

/// For the metrics; of all caches of a source.
struct CacheCounts {
  std::atomic<std::uint64_t> hits{0};
  std::atomic<std::uint64_t> misses{0};
};

/// Thread-safe.
template <class Row>
class RowCache {
 public:
  /// `row_bytes`: what a Row has beyond its own size.
  RowCache(std::uint64_t bytes, std::uint64_t row_bytes) : most_(bytes / (row_bytes + sizeof(Row) + kBookkeeping)) {}

  [[nodiscard]] std::optional<Row> find(Side side, RowIndex row) {
    const std::scoped_lock lock(mutex_);
    const auto found = places_.find(key_of(side, row));
    if (found == places_.end()) return std::nullopt;
    rows_.splice(rows_.end(), rows_, found->second);
    return found->second->second;
  }

  void put(Side side, RowIndex row, Row values) {
    const std::uint64_t key = key_of(side, row);
    const std::scoped_lock lock(mutex_);
    if (const auto found = places_.find(key); found != places_.end()) rows_.erase(found->second);
    places_[key] = rows_.emplace(rows_.end(), key, std::move(values));
    if (rows_.size() <= most_) return;
    places_.erase(rows_.front().first);
    rows_.pop_front();
  }

 private:
  using Rows = std::list<std::pair<std::uint64_t, Row>>;
  static constexpr std::uint64_t kBookkeeping = 96;
  [[nodiscard]] static std::uint64_t key_of(Side side, RowIndex row) noexcept {
    return std::uint64_t{row} << 1U | static_cast<std::uint64_t>(side);
  }

  std::uint64_t most_;
  std::mutex mutex_;
  Rows rows_;  ///< the last used last
  std::unordered_map<std::uint64_t, typename Rows::iterator> places_;
};

}  // namespace concerto::serve
