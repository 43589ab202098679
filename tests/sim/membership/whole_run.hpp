// Simulates a whole run in which the loss of a worker ends the run for all. The workers start, train, compute the
// result and publish it. Each has the program's own `Node` and `Member`, in virtual time. At most one thing goes wrong.
//
// All surviving workers must end in time and in the same way. They must blame the worker that has failed, and nobody
// if none has.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace concerto::sim {

/// Returns the first broken promise, if any. The result depends only on the seed. With `trace`, events are printed to
/// standard error.
[[nodiscard]] std::optional<std::string> simulate_whole_run(std::uint64_t seed, bool trace = false);

}  // namespace concerto::sim
