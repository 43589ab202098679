// Training under strong while members come and go, without arithmetic: plans of recovery are carried out and broken
// off anywhere, and every step must find the versions that a serial run would show it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

namespace concerto::sim {

/// What is violated in the run that `seed` draws; nothing: all is well.
[[nodiscard]] std::optional<std::string> simulate_recovery(std::uint64_t seed);

}  // namespace concerto::sim
