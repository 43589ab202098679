// Schedules the tiles of an SGD grid on threads. Private to kernels/cpu.
//
// If there are more threads than blocks in a stratum, blocks that are large enough are split into tiles. A block is
// ordered by user and then by item, so a tile only has to wait for the tiles to its left and above it. It can start as
// soon as the earlier tiles with its users or its items are done, without a barrier between strata. Every row therefore
// gets its updates in the serial order of compute/sgd_order.hpp, and the result depends neither on the threads nor on
// the tiles.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>

#include "base/thread_pool.hpp"

namespace concerto::cpu {

/// Calls `run` with the row-major index of each tile in the whole grid. A block has `tiles` x `tiles` tiles, and
/// `shifts` comes from `sgd_strata`. `run` must not throw.
void run_tiles(ThreadPool& pool, std::uint32_t tiles, std::span<const std::uint32_t> shifts,
               const std::function<void(std::size_t)>& run);

}  // namespace concerto::cpu
