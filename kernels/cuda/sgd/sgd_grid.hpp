// The ratings as SGD kernels walk them: the blocks of compute/sgd_order.hpp, each cut into parts for the warps of a
// thread block. Pure and on the host; nothing here is of the device.
//
// Blocks lie one after another, block (p, q) as number p * side + q, and in a block entries lie by user, then by item:
// the serial order. A run is the entries of one user in one block. A part is consecutive runs of one block; the parts
// of a block follow each other, so that whoever walks from the first part's begin to the last part's end walks the
// block in the serial order.
#pragma once

#include <cstdint>
#include <vector>

#include "concerto/data/ratings.hpp"

#include "compute/sgd_order.hpp"

namespace concerto::cuda {

struct alignas(8) SgdEntry {
  RowIndex item;
  float value;
  friend bool operator==(const SgdEntry&, const SgdEntry&) = default;
};
struct alignas(8) SgdRun {
  RowIndex user;
  std::uint32_t entries;
  friend bool operator==(const SgdRun&, const SgdRun&) = default;
};
/// Where a part begins; it ends where the next one begins.
struct SgdPart {
  EntryIndex entry;
  EntryIndex run;
  friend bool operator==(const SgdPart&, const SgdPart&) = default;
};

/// The most parts in a block. Each part is processed by a warp or by half of one.
inline constexpr unsigned kSgdMostParts = 16;

/// While a grid is cut, blocks of users are uploaded in batches of about so many entries.
inline constexpr EntryIndex kSgdBatchEntries = EntryIndex{8} << 20U;

/// Parts of a block: 16 where the chip has a multiprocessor for each block of a stratum, 8 where two blocks share one.
[[nodiscard]] unsigned sgd_parts_per_block(std::uint32_t side) noexcept;

/// How many parts of the blocks of each item block are used, given the entries of its items: as many as there are,
/// unless one item is so hot that more than a few of its updates would be under way at a time. Updates under way at a
/// time do not see each other: with k of them the item moves as if its rate were k times higher.
[[nodiscard]] std::vector<unsigned> sgd_parts_used(const CompressedRows& by_item,
                                                   const std::vector<RowRange>& item_blocks, unsigned parts_per_block);

/// n^(exponent - 1) of each row, which times lambda is the decay that an entry's update applies to it; 0 where n is 0.
[[nodiscard]] std::vector<float> sgd_decay_weights(const std::vector<EntryIndex>& counts, double exponent);

/// What a grid takes at most on the device: entries, runs, parts.
/// The rows' part of it is not counted: 8 bytes a row on the host; on the device 20 a row of either side for weights
/// and states.
[[nodiscard]] std::uint64_t sgd_grid_bytes(EntryIndex entries, RowIndex users, RowIndex items) noexcept;

/// What cutting a grid takes on the device besides.
[[nodiscard]] std::uint64_t sgd_cutting_bytes(EntryIndex entries, RowIndex users, RowIndex items) noexcept;

}  // namespace concerto::cuda
