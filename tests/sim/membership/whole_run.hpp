// A whole run as the program does it, where a lost rank ends it for all: ranks connect, train by messages, meet, and
// make the result together by collectives. Production nodes in virtual time; one thing at most goes wrong.
//
// The oracle: all that live end, in time and in the same way; who is blamed is who has failed, and nobody where none
// has.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace concerto::sim {

/// What is wrong; nothing: all promises were kept. A pure function of the seed. `trace`: every event to standard error.
[[nodiscard]] std::optional<std::string> simulate_whole_run(std::uint64_t seed, bool trace = false);

}  // namespace concerto::sim
