// Finds the point in time at which a split by time cuts the data.
#pragma once

#include <cstdint>

#include "data/dataset/split.hpp"
#include "data/times/time_batches.hpp"

namespace concerto {

/// Returns the first time of the held-out part, in at most four passes over the times. Equal times stay together.
/// Throws Error{kBadInput} if one of the two parts would be empty.
[[nodiscard]] std::int64_t first_held_out_time(const data::TimeBatches& times, const SplitOptions& split, Part target);

}  // namespace concerto
