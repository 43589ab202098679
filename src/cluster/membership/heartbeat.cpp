// Writes and parses the text of a heartbeat, and chooses whose heartbeats a worker follows.
#include <charconv>

#include <fmt/format.h>

#include "concerto/node/failure_detector.hpp"

namespace concerto {

std::string to_text(const Heartbeat& heartbeat) {
  return fmt::format("{} {} {} {} {}", heartbeat.incarnation, heartbeat.epoch, heartbeat.operation, heartbeat.progress,
                     heartbeat.owes ? 1 : 0);
}

std::optional<Heartbeat> parse_heartbeat(const std::string& text) {
  Heartbeat heartbeat;
  std::uint64_t owes = 0;
  const char* at = text.data();
  const char* const end = text.data() + text.size();
  const auto number = [&](auto& value, bool is_last) {
    const auto [next, status] = std::from_chars(at, end, value);
    if (status != std::errc{} || next == at) return false;
    at = next;
    if (is_last) return at == end;
    return at != end && *at++ == ' ';
  };
  if (!number(heartbeat.incarnation, false) || !number(heartbeat.epoch, false) || !number(heartbeat.operation, false) ||
      !number(heartbeat.progress, false) || !number(owes, true) || owes > 1) {
    return std::nullopt;
  }
  heartbeat.owes = owes == 1;
  return heartbeat;
}

std::vector<Rank> followed_ranks(Rank self, Rank ranks) {
  constexpr Rank kMostThatAllFollow = 16;
  std::vector<Rank> followed(ranks <= kMostThatAllFollow ? ranks - 1 : 2);
  for (Rank i = 0; i < followed.size(); ++i) followed[i] = (self + 1 + i) % ranks;
  return followed;
}

}  // namespace concerto
