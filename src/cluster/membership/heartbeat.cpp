// Writes and parses the text of a heartbeat.
#include "cluster/membership/heartbeat.hpp"

#include <fmt/format.h>

#include "base/codec/record.hpp"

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

}  // namespace concerto
