// Draws the sweeps of a synchronous job, and runs real nodes through them (support/sweep_cluster.hpp). A sweep may have
// totals, samples, rows that are sent or fetched, and tiles of several passes, or it is a rotation of SGD.
// recovery_run.hpp covers what follows a loss or a join.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace concerto::sim {

/// Returns the first violation in the run that `seed` draws, if there is one.
[[nodiscard]] std::optional<std::string> simulate_sweeps(std::uint64_t seed);

}  // namespace concerto::sim
