// The ratings as SGD walks them: B x B blocks (compute/sgd_order.hpp), each with its entries in waves.
#pragma once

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

  std::uint32_t side = 1;
  std::vector<SgdBlock> blocks;
  RatingsBuffer by_user;
  RatingsBuffer by_item;
  RowCounts counts;  ///< n of each row, of the whole matrix; empty: as the orientations have it
};

}  // namespace concerto::cpu
