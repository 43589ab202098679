// Blocks on ranks of different speeds, so that the last rank is done soon: scheduling on uniform machines, by local
// search from where the blocks are, which moves few of them.
//
// Source: Schuurman and Vredeveld 2007, "Performance guarantees of local search for multiprocessor scheduling" (the
// jump and swap neighbourhoods).
#pragma once

#include <span>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto {

/// By rank: the weights of its blocks times its `slowness`, the time for a unit of weight.
[[nodiscard]] std::vector<double> finishing_times(std::span<const double> weights, std::span<const Rank> owners,
                                                  std::span<const double> slowness);

/// Owners with which the longest of those times is no longer. Ranks give away their last blocks first, which they reach
/// last. One of slowness 0 has no block and gets none. `keeps_one`: no rank gives away its only block. Takes about the
/// square of the blocks.
[[nodiscard]] std::vector<Rank> shorten_makespan(std::span<const double> weights, std::vector<Rank> owners,
                                                 std::span<const double> slowness, bool keeps_one);

}  // namespace concerto
