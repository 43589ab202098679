// Finds the cutoff time of a temporal split.
#pragma once

#include <cstdint>

#include "data/build/split.hpp"
#include "data/times/time_batches.hpp"

namespace concerto {

/// Returns the first time that belongs to the held-out set, using at most four passes over the times. Equal times stay
/// on the same side. Throws Error{kBadInput} if either side would be empty.
[[nodiscard]] std::int64_t first_held_out_time(const data::TimeBatches& times, const SplitOptions& split, Part target);

}  // namespace concerto
