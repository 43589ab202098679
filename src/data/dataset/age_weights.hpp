// Weights that fall with age: an entry as old as the half-life counts half as much as the newest one.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

namespace concerto::data {

/// Multiplies `values`, one for each time, or puts weights there where there are none. `times` as `settle_times` leaves
/// them; TimeScale finds their unit, or throws. `half_life_seconds` is above 0.
void weigh_by_age(std::span<const std::int64_t> times, double half_life_seconds, std::vector<float>& values);

}  // namespace concerto::data
