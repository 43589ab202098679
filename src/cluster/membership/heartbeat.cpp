// Writes and parses the text of a heartbeat, and chooses whose heartbeats a worker follows.
#include <fmt/format.h>

#include "base/codec/record.hpp"
#include "legacy/failure_detector.hpp"

namespace concerto {

std::string to_text(const Heartbeat& heartbeat) {
  return fmt::format("{} {} {} {} {}", heartbeat.incarnation, heartbeat.epoch, heartbeat.operation, heartbeat.progress,
                     heartbeat.owes ? 1 : 0);
}

std::optional<Heartbeat> parse_heartbeat(const std::string& text) {
  DecimalDecoder fields(text);
  Heartbeat heartbeat;
  fields(heartbeat.incarnation, heartbeat.epoch, heartbeat.operation, heartbeat.progress, heartbeat.owes);
  return fields.is_whole() && !text.ends_with(' ') ? std::optional(heartbeat) : std::nullopt;
}

std::vector<Rank> followed_ranks(Rank self, Rank ranks) {
  constexpr Rank kMostThatAllFollow = 16;
  std::vector<Rank> followed(ranks <= kMostThatAllFollow ? ranks - 1 : 2);
  for (Rank i = 0; i < followed.size(); ++i) followed[i] = (self + 1 + i) % ranks;
  return followed;
}

}  // namespace concerto
