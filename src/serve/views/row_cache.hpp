// The rows that were asked for last, up to so many bytes.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <utility>

#include "concerto/base/ids.hpp"

#include "recommend/lru_cache.hpp"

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
  RowCache(std::uint64_t bytes, std::uint64_t row_bytes) : rows_(bytes), row_bytes_(row_bytes) {}

  [[nodiscard]] std::optional<Row> find(Side side, RowIndex row) { return rows_.find({side, row}); }
  void put(Side side, RowIndex row, Row values) { rows_.put({side, row}, std::move(values), row_bytes_); }

 private:
  LruCache<std::pair<Side, RowIndex>, Row> rows_;
  std::uint64_t row_bytes_;
};

}  // namespace concerto::serve
