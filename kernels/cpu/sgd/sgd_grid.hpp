// The interactions in the order in which SGD visits them: B x B blocks (compute/sgd_order.hpp), each ordered in waves.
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
  std::vector<std::uint8_t> waves;  ///< The size of each wave.
};

/// The block of user range p and item range q has the index p * side + q. The grid takes 12 bytes per interaction and
/// one per wave. It refers to the caller's matrices, which must stay alive unless it is detached.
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
  /// Returns the number of interactions that determines a row's regularization.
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

  bool is_detached = false;                            ///< If set, only the shapes of the two matrices are valid.
  std::array<std::vector<RowIndex>, 2> detached_rows;  ///< For each `Side`, the rows that have interactions.
  std::uint32_t side = 1;                              ///< `tiles` times the B of compute/sgd_order.hpp.
  std::uint32_t tiles = 1;  ///< The tiles per side of a block (see sgd_queue.hpp). `blocks` holds the tiles.
  std::vector<SgdBlock> blocks;
  RatingsBuffer by_user;
  RatingsBuffer by_item;
  RowCounts counts;  ///< Each row's interaction count in the whole data set. If empty, the grid's counts are used.
};

}  // namespace concerto::cpu
