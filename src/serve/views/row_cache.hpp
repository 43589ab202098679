// An LRU cache of factor rows with a memory limit.
#pragma once

#include <atomic>
#include <cstdint>
#include <optional>
#include <utility>

#include "concerto/base/ids.hpp"

#include "recommend/lru_cache.hpp"

namespace concerto::serve {

/// The hits and misses of all caches of a source, for the metrics.
struct CacheCounts {
  std::atomic<std::uint64_t> hits{0};
  std::atomic<std::uint64_t> misses{0};
};

/// Caches one `Row` for each user or item. Thread-safe.
template <class Row>
class RowCache {
 public:
  /// `bytes` is the memory limit. `row_bytes` is the heap memory of one `Row`, in addition to `sizeof(Row)`.
  RowCache(std::uint64_t bytes, std::uint64_t row_bytes) : rows_(bytes), row_bytes_(row_bytes) {}

  [[nodiscard]] std::optional<Row> find(Side side, RowIndex row) { return rows_.find({side, row}); }
  void put(Side side, RowIndex row, Row values) { rows_.put({side, row}, std::move(values), row_bytes_); }

 private:
  LruCache<std::pair<Side, RowIndex>, Row> rows_;
  std::uint64_t row_bytes_;
};

}  // namespace concerto::serve
