// The ratings as SGD walks them: B x B blocks (compute/sgd_order.hpp), each with its entries in waves.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <vector>

#include "core/cpu_backend.hpp"
#include "sgd/sgd_kernel.hpp"

namespace concerto::cpu {

struct SgdBlock {
  std::vector<SgdEntry> entries;
  std::vector<std::uint8_t> waves;  ///< their sizes
};

/// Block (p, q) of user block p and item block q is number p * side + q. 12 bytes an entry and one a wave. What it
/// was made of stays in the caller's memory.
struct GridBuffer final : Buffer {
  GridBuffer(const CompressedRows& users, const CompressedRows& items) : by_user(users), by_item(items) {}
  [[nodiscard]] std::uint64_t bytes() const noexcept override {
    std::uint64_t sum = 0;
    for (const SgdBlock& block : blocks) sum += block.entries.size() * sizeof(SgdEntry) + block.waves.size();
    return sum;
  }

  [[nodiscard]] const CompressedRows& orientation(Side which) const noexcept {
    return which == Side::kUsers ? by_user.view : by_item.view;
  }
  /// n of a row of one side.
  [[nodiscard]] EntryIndex count(Side which, RowIndex row) const noexcept {
    const std::span<const EntryIndex> of_side = which == Side::kUsers ? counts.users : counts.items;
    return of_side.empty() ? orientation(which).count(row) : of_side[row];
  }
  /// Calls `visit` on all threads for each row of one side that has entries in the grid.
  template <class Visit>
  void for_each_row(ThreadPool& pool, Side which, const Visit& visit) const {
    constexpr std::size_t kRowsOfTask = 1024;
    const std::vector<RowIndex>& listed = detached_rows[static_cast<std::size_t>(which)];
    const CompressedRows& matrix = orientation(which);
    pool.parallel_for(is_detached ? listed.size() : matrix.rows, kRowsOfTask,
                      [&](std::size_t begin, std::size_t end, unsigned) {
                        for (auto k = static_cast<RowIndex>(begin); k < end; ++k) {
                          if (is_detached || matrix.count(k) > 0) visit(is_detached ? listed[k] : k);
                        }
                      });
  }

  bool is_detached = false;                            ///< Then only the shapes of the orientations are valid.
  std::array<std::vector<RowIndex>, 2> detached_rows;  ///< by Side: the rows that have entries
  std::uint32_t side = 1;                              ///< `tiles` times the B of compute/sgd_order.hpp
  std::uint32_t tiles = 1;  ///< on a side of one of those blocks (sgd_queue.hpp); `blocks` holds the tiles
  std::vector<SgdBlock> blocks;
  RatingsBuffer by_user;
  RatingsBuffer by_item;
  RowCounts counts;  ///< n of each row, of the whole matrix; empty: as the orientations have it
};

}  // namespace concerto::cpu
