// The members of a run (member.hpp) in virtual time, with a store, launchers, an operator, and work that needs
// them all. group_plot.hpp draws what goes wrong, and group_history.hpp judges.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace concerto::sim {

/// What is wrong; nothing: all promises were kept. A pure function of the seed. `trace`: every write and every end to
/// standard error.
[[nodiscard]] std::optional<std::string> simulate_group(std::uint64_t seed, bool trace = false);

}  // namespace concerto::sim
