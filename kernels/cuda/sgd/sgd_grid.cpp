// The sizes of the grid of SGD, which grid_cutting.cu builds on the device.
#include "sgd/sgd_grid.hpp"

#include <algorithm>
#include <cmath>

#include "base/check.hpp"
#include "compute/backends.hpp"

namespace concerto::cuda {
namespace {

/// Updates of one item that may be under way at a time in a block, on average.
constexpr EntryIndex kUpdatesOfAnItem = 4;

}  // namespace

unsigned sgd_parts_per_block(std::uint32_t side) noexcept {
  return side <= cuda_sgd_limits().few_blocks_per_side ? kSgdMostParts : kSgdMostParts / 2;
}

std::vector<unsigned> sgd_parts_used(const CompressedRows& by_item, const std::vector<RowRange>& item_blocks,
                                     unsigned parts_per_block) {
  std::vector<unsigned> used;
  for (const RowRange& items : item_blocks) {
    EntryIndex entries = 0;
    EntryIndex hottest = 1;
    for (RowIndex i = items.begin; i < items.end; ++i) {
      entries += by_item.count(i);
      hottest = std::max(hottest, by_item.count(i));
    }
    const EntryIndex harmless = std::max<EntryIndex>(1, kUpdatesOfAnItem * entries / hottest);
    used.push_back(static_cast<unsigned>(std::min<EntryIndex>(parts_per_block, harmless)));
  }
  return used;
}

std::vector<float> sgd_decay_weights(const std::vector<EntryIndex>& counts, double exponent) {
  std::vector<float> weights(counts.size());
  for (std::size_t r = 0; r < counts.size(); ++r) {
    if (counts[r] > 0)
      weights[r] =
          exponent == 1.0 ? 1.0F : static_cast<float>(std::pow(static_cast<double>(counts[r]), exponent - 1.0));
  }
  return weights;
}

std::uint64_t sgd_grid_bytes(EntryIndex entries, RowIndex users, RowIndex items) noexcept {
  const std::uint64_t side = sgd_blocks_per_side(entries, users, items, cuda_sgd_limits());
  const std::uint64_t runs = std::min<std::uint64_t>(entries, users * side);
  const std::uint64_t parts = side * side * kSgdMostParts + 1;
  return entries * sizeof(SgdEntry) + runs * sizeof(SgdRun) + parts * sizeof(SgdPart);
}

std::uint64_t sgd_cutting_bytes(EntryIndex entries, RowIndex users, RowIndex items) noexcept {
  const std::uint64_t side = sgd_blocks_per_side(entries, users, items, cuda_sgd_limits());
  const EntryIndex batch = std::min(entries, std::max(kSgdBatchEntries, entries / side + items));
  return batch * sizeof(SgdEntry) + (users + std::uint64_t{1}) * sizeof(EntryIndex) +
         (side * side + 1) * sizeof(SgdPart);
}

}  // namespace concerto::cuda
