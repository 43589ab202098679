// Synchronous workers of different speeds whose blocks the RangeBalancer moves, with noise, hiccups and lost workers.
// group_run.hpp covers the agreement on a move, and recovery_run.hpp the transfer of the blocks.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace concerto::sim {

/// Returns what went wrong, if anything. It is a pure function of the seed.
[[nodiscard]] std::optional<std::string> simulate_range_leases(std::uint64_t seed);

}  // namespace concerto::sim
