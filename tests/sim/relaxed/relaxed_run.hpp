// Simulates a job at a relaxed level. Each of 2 to 12 workers has the program's own `Node`, which is driven as the
// collective driver does it. Links are reliable and ordered. Workers are slow, pause and freeze, and links stall.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace concerto::sim {

/// Returns the first broken promise, if any. The result depends only on the seed. With `trace`, the plot and the events
/// are printed to standard error.
[[nodiscard]] std::optional<std::string> simulate_relaxed(std::uint64_t seed, bool trace = false);

}  // namespace concerto::sim
