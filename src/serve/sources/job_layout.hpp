// An index over a job's description that maps each row to its block. The items of a block are split into *units*, each
// of which is fetched with one request.
#pragma once

#include <array>
#include <chrono>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "cluster/reads/read_messages.hpp"
#include "recommend/catalog.hpp"
#include "serve/views/row_cache.hpp"

namespace concerto::serve {

struct FetchedUser {
  FactorTable factors;  ///< A matrix with one row.
  BlockStamp stamp;
  std::chrono::steady_clock::time_point fetched;
};

/// The partitioning of a job's factor matrices, together with its catalog and a cache of user factors. Thread-safe.
struct JobLayout {
  struct FetchUnit {
    std::uint32_t block = 0;
    std::vector<RowIndex> rows{};
  };

  /// `cache_bytes` limits the cache of user factors. Throws Error{kOutOfMemory} if the item factors would not fit in
  /// memory, and passes on the errors of `Catalog`.
  JobLayout(std::uint64_t its_digest, JobDescription description, std::uint64_t cache_bytes, const ListRules& rules,
            const Log& log);

  [[nodiscard]] std::uint32_t block_of_user(RowIndex user) const noexcept {
    return find_block_or_unit(Side::kUsers, user);
  }
  [[nodiscard]] std::size_t unit_of_item(RowIndex item) const noexcept {
    return find_block_or_unit(Side::kItems, item);
  }
  /// Returns the most rows that fit in one response of a worker.
  [[nodiscard]] std::size_t max_rows_per_fetch() const noexcept;

  std::uint64_t digest;
  std::shared_ptr<const Catalog> catalog;
  std::size_t blocks;
  std::string snapshots;
  std::string data;
  std::vector<FetchUnit> units;
  mutable RowCache<FetchedUser> users;

 private:
  [[nodiscard]] std::uint32_t find_block_or_unit(Side side, RowIndex row) const noexcept;
  void add_units(std::uint32_t block, const BlockRows& rows);

  /// For each `Side`, a sorted list of row ranges. Each pair holds the first row of a range and where the range is
  /// stored: a block number for users, or an index into `units` for items.
  std::array<std::vector<std::pair<RowIndex, std::uint32_t>>, 2> runs_;
};

}  // namespace concerto::serve
