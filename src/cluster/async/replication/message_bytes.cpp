// Messages of replicators as bytes. The parser reads what a peer sends: it believes nothing.
#include <algorithm>
#include <array>
#include <type_traits>

#include "concerto/base/checksum.hpp"
#include "concerto/base/little_endian.hpp"
#include "concerto/replication/message.hpp"

#include "planted.hpp"

namespace concerto {
namespace {

/// A rank each.
constexpr std::uint32_t kMostEntries = 1U << 16;
constexpr auto kLastKind = static_cast<std::uint8_t>(ReplicaMessageKind::kState);

/// In the order of their bits.
template <class Message>
auto flags_of(Message& m) {
  using Flag = std::conditional_t<std::is_const_v<Message>, const bool, bool>;
  return std::array<Flag*, 8>{&m.answers_put, &m.answers_delta,  &m.answers_fence, &m.is_owner,
                              &m.asks,        &m.carries_digest, &m.is_forced,     nullptr};
}

void append(std::vector<std::byte>& out, const FrontierEntry& entry) {
  append_numbers(out, entry.incarnation, entry.sequence, entry.clock);
}
void read(LittleEndianReader& in, FrontierEntry& entry) {
  in.read(entry.incarnation, entry.sequence, entry.clock);
}

}  // namespace

std::vector<std::byte> encode(const ReplicaMessage& message, std::span<const FrontierEntry> frontier,
                              std::uint64_t digest) {
  std::uint8_t bits = 0;
  const auto flags = flags_of(message);
  for (std::size_t i = 0; i < flags.size(); ++i) {
    if (flags[i] != nullptr && *flags[i]) bits = static_cast<std::uint8_t>(bits | 1U << i);
  }
  std::vector<std::byte> out;
  append_numbers(out, message.kind, bits, message.block, message.term, message.version.term, message.version.serial,
                 message.clock);
  append(out, message.writer);
  append_numbers(out, message.stable, message.served, digest, static_cast<std::uint32_t>(frontier.size()));
  for (const FrontierEntry& entry : frontier) append(out, entry);
  return out;
}

std::optional<ParsedReplicaMessage> parse_replica_message(std::span<const std::byte> bytes) {
  ParsedReplicaMessage parsed;
  ReplicaMessage& message = parsed.message;
  LittleEndianReader in(bytes);
  std::uint8_t kind = 0;
  std::uint8_t bits = 0;
  std::uint32_t entries = 0;
  in.read(kind, bits, message.block, message.term, message.version.term, message.version.serial, message.clock);
  read(in, message.writer);
  in.read(message.stable, message.served, parsed.digest, entries);
  if (!in.ok() || kind > kLastKind || entries > kMostEntries) return std::nullopt;
  message.kind = static_cast<ReplicaMessageKind>(kind);
  const auto flags = flags_of(message);
  for (std::size_t i = 0; i < flags.size(); ++i) {
    const bool is_set = (bits >> i & 1U) != 0;
    if (flags[i] != nullptr) {
      *flags[i] = is_set;
    } else if (is_set) {
      return std::nullopt;
    }
  }
  if (!message.carries_digest && parsed.digest != 0) return std::nullopt;
  for (std::uint32_t e = 0; e < entries && in.ok(); ++e) read(in, parsed.frontier.emplace_back());
  if (!in.ok()) return std::nullopt;
  parsed.body = in.rest();
  return parsed;
}

std::vector<std::byte> encode_stored(const ReplicaMessage& put, std::span<const FrontierEntry> frontier,
                                     std::span<const std::byte> state) {
  const std::vector<std::byte> message = encode(put, frontier, 0);
  std::vector<std::byte> record(sizeof(std::uint64_t) + message.size() + state.size());
  const std::span all(record);
  const auto after = std::ranges::copy(message, all.begin() + sizeof(std::uint64_t)).out;
  std::ranges::copy(state, after);
  std::ranges::copy(little_endian(checksum(all.subspan(sizeof(std::uint64_t)))), all.begin());
  return record;
}

std::optional<ParsedReplicaMessage> parse_stored(std::span<const std::byte> record) {
  LittleEndianReader in(record);
  const auto sum = in.number<std::uint64_t>();
  if (!in.ok() || (checksum(in.rest()) != sum && !planted(Bug::kTakeTorn))) return std::nullopt;
  auto parsed = parse_replica_message(in.rest());
  if (parsed && parsed->message.kind != ReplicaMessageKind::kPut) return std::nullopt;
  return parsed;
}

}  // namespace concerto
