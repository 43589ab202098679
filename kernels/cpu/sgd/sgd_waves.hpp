// Which updates of a block are done at a time. Private to kernels/cpu.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sgd/sgd_kernel.hpp"

namespace concerto::cpu {

/// Reorders a block's entries, which stand by user and are of `items`, into waves of up to kSgdWave that share no row,
/// and returns their sizes. Entries of one row keep their order, so the result of SGD is that of the order before.
/// Takes linear time, and 16 bytes for each of the block's entries.
[[nodiscard]] std::vector<std::uint8_t> order_in_waves(std::span<SgdEntry> entries, RowRange items);

}  // namespace concerto::cpu
