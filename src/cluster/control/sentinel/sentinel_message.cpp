// Encodes and parses the sentinel's messages. A message consists of its kind, the `Membership` epoch, and the fields of
// its body in order.
#include "concerto/node/sentinel_message.hpp"

#include <cmath>
#include <tuple>
#include <type_traits>

#include "concerto/base/little_endian.hpp"

namespace concerto {
namespace {

template <class Body>
auto sentinel_fields(Body& body) {
  using Plain = std::remove_const_t<Body>;
  if constexpr (std::is_same_v<Plain, PermitQuestion>) {
    return std::tie(body.asked_at);
  } else if constexpr (std::is_same_v<Plain, PermitAnswer>) {
    return std::tie(body.asked_at, body.held_seconds, body.far_seconds);
  } else if constexpr (std::is_same_v<Plain, SyncDirective>) {
    auto& forced = body.synchronization;
    return std::tie(body.serial, body.stage, body.turn, forced.alarm.cause, forced.alarm.rank, forced.alarm.value,
                    forced.seconds, forced.mended_seconds, forced.number);
  } else if constexpr (std::is_same_v<Plain, SyncReport>) {
    return std::tie(body.serial, body.alarm.cause, body.alarm.rank, body.alarm.value);
  } else {
    return std::tie(body.number, body.late_seconds);
  }
}

template <class Field>
void read_sentinel_field(LittleEndianReader& in, Field& field) {
  in.read(field);
  bool is_sound = true;
  if constexpr (std::is_same_v<Field, double>) is_sound = std::isfinite(field);
  if constexpr (std::is_same_v<Field, SyncStage>) is_sound = field <= SyncStage::kTurn;
  if constexpr (std::is_same_v<Field, AlarmCause>) is_sound = field <= AlarmCause::kRoundTrip;
  if (!is_sound) in.fail();
}

template <std::size_t Kind = 0>
void read_sentinel_body(LittleEndianReader& in, std::size_t kind, SentinelMessage& message) {
  if constexpr (Kind == std::variant_size_v<decltype(message.body)>) {
    in.fail();
  } else if (kind == Kind) {
    std::apply([&](auto&... fields) { (read_sentinel_field(in, fields), ...); },
               sentinel_fields(message.body.emplace<Kind>()));
  } else {
    read_sentinel_body<Kind + 1>(in, kind, message);
  }
}

}  // namespace

std::vector<std::byte> encode_sentinel_message(const SentinelMessage& message) {
  std::vector<std::byte> bytes;
  const auto append = [&](auto... fields) { append_numbers(bytes, fields...); };
  append(static_cast<std::uint8_t>(message.body.index()), message.record);
  std::visit([&](const auto& body) { std::apply(append, sentinel_fields(body)); }, message.body);
  if (const auto* copies = std::get_if<SampledCopies>(&message.body)) append_array(bytes, copies->values);
  return bytes;
}

std::optional<SentinelMessage> parse_sentinel_message(std::span<const std::byte> bytes) {
  LittleEndianReader in(bytes);
  SentinelMessage message;
  const auto kind = in.number<std::uint8_t>();
  in.read(message.record);
  read_sentinel_body(in, kind, message);
  if (auto* copies = std::get_if<SampledCopies>(&message.body)) {
    copies->values = in.array<float>(in.rest().size() / sizeof(float));
  }
  if (!in.ok() || !in.rest().empty()) return std::nullopt;
  return message;
}

}  // namespace concerto
