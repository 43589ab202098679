// Finds the point in time at which a split by time cuts the data.
#pragma once

#include <cstdint>
#include <functional>

#include "data/dataset/split.hpp"
#include "data/team/team.hpp"

namespace concerto {

/// Calls a function with each time of a column, which need not be in memory.
using ForEachTime = std::function<void(const std::function<void(std::int64_t)>&)>;

/// Returns the first time of the held-out part, in at most five passes over the times. Equal times stay together.
/// Throws Error{kBadInput} if one of the two parts would be empty. Each member of `team` has a share of the times.
[[nodiscard]] std::int64_t first_held_out_time(const ForEachTime& for_each_time, const SplitOptions& split, Part target,
                                               const data::Team& team = {});

}  // namespace concerto
