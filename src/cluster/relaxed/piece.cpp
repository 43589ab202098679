// Encodes the messages of the relaxed levels (see piece.hpp).
#include "cluster/relaxed/piece.hpp"

#include <cmath>
#include <utility>

#include "base/codec/record.hpp"

namespace concerto {
namespace {

struct MessageHead {
  PeerMessage message;
  std::uint32_t run = 0;
  bool has_payload = false;
};

bool is_count(double value) {
  return value >= 0.0 && value < 4e9;
}

constexpr auto kMessageHeadCodec = make_codec<MessageHead>([](auto& fields, auto& head) {
  auto& status = head.message.status;
  fields(head.run, head.has_payload, status.sweep, status.progress, status.barriers, status.is_closing, status.received,
         status.stamp, status.echo);
  fields.require(is_count(status.progress) && is_count(status.stamp) && is_count(status.echo));
  fields.each(head.message.piece, [&](auto& piece) {
    auto& [side, kind, block, pass] = piece.slot;
    auto& [progress, share, seconds, votes, closes, sweep_ratio] = piece.tally;
    fields(piece.encoding, piece.version, piece.at.sweep, piece.at.round, side, kind, block, pass, piece.epoch);
    fields.require(piece.encoding <= RowEncoding::kChanges && side <= Side::kItems && kind <= RoundKind::kTally);
    if (kind == RoundKind::kTally) fields(progress, share, seconds, votes, closes, sweep_ratio);
    fields.require(is_count(progress) && share >= 0.0 && share <= 1.0 && is_count(seconds) && is_count(sweep_ratio));
  });
});

}  // namespace

std::vector<std::byte> encode_head(const PeerMessage& message, std::uint32_t run) {
  return kMessageHeadCodec.encode(MessageHead{message, run, message.piece && message.piece->payload});
}

std::optional<std::pair<PeerMessage, std::uint32_t>> parse_message(std::span<const std::byte> head, Payload body) {
  std::optional<MessageHead> parsed = kMessageHeadCodec.decode(head);
  if (!parsed) return std::nullopt;
  if (parsed->message.piece && parsed->has_payload) parsed->message.piece->payload = std::move(body);
  return std::pair(std::move(parsed->message), parsed->run);
}

}  // namespace concerto
