// The heartbeat that every worker publishes, and the time limits by which others judge it.
//
// A heartbeat says how far the worker is. Its progress counter rises with each row solved and byte moved. A worker owes
// progress while others wait for something that it has not yet done. It is dead if its heartbeats have stopped, and
// stalled if it owes progress and its counter has not changed for long. A slow worker is neither.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>

#include "concerto/base/ids.hpp"

namespace concerto {

/// Time since an arbitrary origin of this process.
using Tick = std::chrono::milliseconds;

/// Where a rank is. Ordered: who is behind in (epoch, operation) is waited for.
struct Heartbeat {
  Incarnation incarnation = 0;
  std::uint32_t epoch = 0;      ///< of training
  std::uint64_t operation = 0;  ///< how many collectives it has done its part for, since the start of the run
  std::uint64_t progress = 0;   ///< never falls within an incarnation
  bool owes = false;
  friend bool operator==(const Heartbeat&, const Heartbeat&) = default;
};
/// One line of text for the store, and back; nothing where the text is none.
[[nodiscard]] std::string to_text(const Heartbeat& heartbeat);
[[nodiscard]] std::optional<Heartbeat> parse_heartbeat(const std::string& text);

struct DetectorLimits {
  Tick heartbeat_every{1'000};
  Tick dead_after{5'000};
  Tick stalled_after{30'000};
};

}  // namespace concerto
