// One list of fields for each struct serves writing and reading, so that the two cannot disagree.
#include "comm/embedded/wire.hpp"

#include <type_traits>

#include "base/check.hpp"
#include "base/codec/record.hpp"

namespace concerto::embedded {
namespace {

/// Lists a string of `least` to `most` bytes. Encoding one of another length is a bug.
template <class Text>
void limited_text(auto& fields, Text& text, std::size_t least, std::size_t most) {
  fields(text);
  const bool fits = text.size() >= least && text.size() <= most;
  CONCERTO_CHECK(fits || !std::is_const_v<Text>, "a field of a store's message is out of its limits");
  fields.require(fits);
}

// The fields of each struct. `Body` is const when written.
template <class Body, class Struct>
concept Is = std::is_same_v<std::remove_const_t<Body>, Struct>;

template <class Body>
void body_fields(auto& fields, Body& body) {
  const auto key = [&](auto& text) { limited_text(fields, text, 1, kMaxStoreKey); };
  const auto prefix = [&](auto& text) { limited_text(fields, text, 0, kMaxStoreKey); };
  const auto value = [&](auto& text) { limited_text(fields, text, 0, kMaxStoreValue); };
  const auto entry = [&](auto& one) { key(one.key), value(one.value), fields(one.created, one.modified, one.lease); };
  [[maybe_unused]] const auto event = [&](auto& one) {
    fields(one.is_deletion);
    if (!one.is_deletion) return entry(one.entry);
    key(one.entry.key), fields(one.entry.modified);
  };
  if constexpr (Is<Body, Hello>) {
    fields(body.version);
  } else if constexpr (Is<Body, Put>) {
    key(body.key), value(body.value), fields(body.lease);
  } else if constexpr (Is<Body, Get> || Is<Body, Erase>) {
    key(body.key);
  } else if constexpr (Is<Body, List>) {
    prefix(body.prefix);
  } else if constexpr (Is<Body, Swap>) {
    key(body.key), fields(body.expected), value(body.value), fields(body.lease);
  } else if constexpr (Is<Body, Grant>) {
    fields(body.time_to_live_ms);
  } else if constexpr (Is<Body, KeepAlive> || Is<Body, Revoke> || Is<Body, Granted>) {
    fields(body.lease);
  } else if constexpr (Is<Body, Poll>) {
    prefix(body.prefix), fields(body.after);
  } else if constexpr (Is<Body, Reserved>) {
    fields.require(false);
  } else if constexpr (Is<Body, Cancel>) {
    fields(body.request);
  } else if constexpr (Is<Body, ListMore>) {
    prefix(body.prefix), key(body.last_key), fields(body.revision);
  } else if constexpr (Is<Body, Failed>) {
    fields(body.kind), limited_text(fields, body.message, 0, kMaxFailureMessage);
    fields.require(body.kind <= FailureKind::kAborted);
  } else if constexpr (Is<Body, Welcome>) {
    fields(body.version), limited_text(fields, body.store, 1, kMaxToken);
  } else if constexpr (Is<Body, Written>) {
    fields(body.revision);
  } else if constexpr (Is<Body, Found>) {
    fields.each(body.entry, entry);
  } else if constexpr (Is<Body, Listed>) {
    fields(body.revision), fields.each(body.entries, entry);
  } else if constexpr (Is<Body, Swapped>) {
    fields(body.swapped, body.revision), fields.each(body.present, entry);
  } else if constexpr (Is<Body, Erased>) {
    fields(body.erased);
  } else if constexpr (Is<Body, Kept>) {
    fields(body.remaining_ms);
  } else if constexpr (Is<Body, Changed>) {
    fields(body.is_reset, body.through), fields.each(body.events, event);
  } else if constexpr (Is<Body, Page>) {
    fields(body.revision), fields.each(body.changes, event), fields.each(body.entries, entry), fields(body.has_more);
  } else {
    static_assert(Is<Body, Ping> || Is<Body, Done>, "a struct without its fields");
  }
}

/// Returns the codec of a Request or an Answer whose body is the alternative `index`.
template <class Whole>
auto codec_for(std::size_t index) {
  return make_codec<Whole, RecordFormat::kBinary32>([index](auto& fields, auto& whole) {
    fields(whole.id);
    fields.alternative(whole.body, index, [&](auto& body) { body_fields(fields, body); });
  });
}

template <class Whole>
Message encode_any(std::uint16_t first_type, const Whole& whole) {
  const std::size_t index = whole.body.index();
  return {static_cast<std::uint16_t>(first_type + index), 0, codec_for<Whole>(index).encode(whole)};
}

template <class Whole>
std::optional<Whole> parse_any(std::uint16_t first_type, const Message& message) {
  return message.type < first_type ? std::nullopt : codec_for<Whole>(message.type - first_type).decode(message.payload);
}

}  // namespace

Message encode(const Request& request) {
  return encode_any(kFirstRequest, request);
}
Message encode(const Answer& answer) {
  Message message = encode_any(kFirstAnswer, answer);
  if (const auto* failed = std::get_if<Failed>(&answer.body)) message.epoch = failed->is_revoked ? 1 : 0;
  return message;
}

std::optional<Request> parse_request(const Message& message) {
  return parse_any<Request>(kFirstRequest, message);
}

std::optional<Answer> parse_answer(const Message& message) {
  std::optional<Answer> answer = parse_any<Answer>(kFirstAnswer, message);
  if (auto* failed = answer ? std::get_if<Failed>(&answer->body) : nullptr) failed->is_revoked = message.epoch == 1;
  return answer;
}

}  // namespace concerto::embedded
