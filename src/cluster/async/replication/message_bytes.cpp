// Messages of replicators as bytes. The parser reads what a peer sends: it believes nothing.
#include <utility>

#include "base/codec/record.hpp"
#include "cluster/async/replication/message.hpp"

namespace concerto {
namespace {

/// A rank each.
constexpr std::uint32_t kMostEntries = 1U << 16;

void replica_message_fields(auto& fields, auto& message, auto& frontier, auto& digest) {
  const auto entry = [&](auto& one) { fields(one.incarnation, one.sequence, one.clock); };
  fields(message.kind);
  fields.bits(message.answers_put, message.answers_delta, message.answers_fence, message.is_owner, message.asks,
              message.carries_digest, message.is_forced);
  fields(message.block, message.term, message.version.term, message.version.serial, message.clock);
  entry(message.writer);
  fields(message.stable, message.served, digest);
  fields.require(message.kind <= ReplicaMessageKind::kState && (message.carries_digest || digest == 0));
  fields.each(frontier, [&](auto& one) {
    entry(one);
    fields.require(frontier.size() <= kMostEntries);
  });
}

}  // namespace

std::vector<std::byte> encode(const ReplicaMessage& message, std::span<const FrontierEntry> frontier,
                              std::uint64_t digest) {
  RecordEncoder<RecordFormat::kBinary32> fields;
  replica_message_fields(fields, message, frontier, digest);
  return std::move(fields).bytes();
}

std::optional<ParsedReplicaMessage> parse_replica_message(std::span<const std::byte> bytes) {
  RecordDecoder<RecordFormat::kBinary32> fields(bytes);
  ParsedReplicaMessage parsed;
  replica_message_fields(fields, parsed.message, parsed.frontier, parsed.digest);
  parsed.body = fields.rest();
  return fields.ok() ? std::optional(std::move(parsed)) : std::nullopt;
}

}  // namespace concerto
