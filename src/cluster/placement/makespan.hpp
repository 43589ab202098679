// Assigns blocks to workers of different speeds so that the last worker finishes early (makespan scheduling on uniform
// machines). Uses a local search from the current assignment, which moves few blocks.
//
// Source: Schuurman and Vredeveld 2007, "Performance guarantees of local search for multiprocessor scheduling" (the
// jump and swap neighbourhoods).
#pragma once

#include <span>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto {

/// Returns the finishing time of each worker. This is the total weight of its blocks times its `slowness`, which is the
/// time per unit of weight.
[[nodiscard]] std::vector<double> finishing_times(std::span<const double> weights, std::span<const Rank> owners,
                                                  std::span<const double> slowness);

/// Returns new block owners for which the longest finishing time is no greater than before. Workers give away their
/// last blocks first, because they reach those last. A worker with slowness 0 must have no blocks, and gets none. With
/// `keeps_one`, no worker gives away its only block. The cost is roughly quadratic in the number of blocks.
[[nodiscard]] std::vector<Rank> shorten_makespan(std::span<const double> weights, std::vector<Rank> owners,
                                                 std::span<const double> slowness, bool keeps_one);

}  // namespace concerto
