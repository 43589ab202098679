// Encodes and parses the sentinel's messages. A message consists of its kind, the `Membership` epoch, and the fields of
// its body in order.
#include "cluster/control/sentinel/sentinel_message.hpp"

#include <cmath>
#include <type_traits>

#include "base/codec/record.hpp"

namespace concerto {
namespace {

constexpr auto kSentinelCodec = make_codec<SentinelMessage>([](auto& fields, auto& message) {
  const auto finite = [&](auto&... numbers) {
    fields(numbers...);
    fields.require((std::isfinite(static_cast<double>(numbers)) && ...));
  };
  const auto alarm = [&](auto& one) {
    fields(one.cause, one.rank);
    fields.require(one.cause <= AlarmCause::kRoundTrip);
    finite(one.value);
  };
  auto kind = static_cast<std::uint8_t>(message.body.index());
  fields(kind, message.record);
  fields.alternative(message.body, kind, [&](auto& body) {
    using Body = std::remove_cvref_t<decltype(body)>;
    if constexpr (std::is_same_v<Body, PermitQuestion>) {
      finite(body.asked_at);
    } else if constexpr (std::is_same_v<Body, PermitAnswer>) {
      finite(body.asked_at, body.held_seconds, body.far_seconds);
    } else if constexpr (std::is_same_v<Body, SyncDirective>) {
      fields(body.serial, body.stage, body.turn);
      fields.require(body.stage <= SyncStage::kTurn);
      alarm(body.synchronization.alarm);
      finite(body.synchronization.seconds, body.synchronization.mended_seconds, body.synchronization.number);
    } else if constexpr (std::is_same_v<Body, SyncReport>) {
      fields(body.serial);
      alarm(body.alarm);
    } else {
      finite(body.number, body.late_seconds);
      fields.to_end(body.values);
    }
  });
});

}  // namespace

std::vector<std::byte> encode_sentinel_message(const SentinelMessage& message) {
  return kSentinelCodec.encode(message);
}

std::optional<SentinelMessage> parse_sentinel_message(std::span<const std::byte> bytes) {
  return kSentinelCodec.decode(bytes);
}

}  // namespace concerto
