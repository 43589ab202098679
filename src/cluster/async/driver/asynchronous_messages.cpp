// A `RunMessage` is encoded as a byte of flags, two phases, the number of the membership record, and the job's
// position. A `RecoveryTally` is encoded as the rank, the incarnation and two counts for each incarnation.
#include "cluster/async/driver/asynchronous_messages.hpp"

#include <algorithm>

#include "base/codec/record.hpp"

namespace concerto {
namespace {

constexpr auto kRunMessageCodec = make_codec<RunMessage>([](auto& fields, auto& message) {
  fields.bits(message.is_directive, message.asks_for_end, message.is_backed_up, message.has_caught_up);
  fields(message.phase, message.complete, message.record);
  fields(message.position.half_sweep, message.position.missed, message.position.closing, message.position.completed);
  fields.require(message.phase <= RunPhase::kFinished && message.complete <= RunPhase::kFinished);
});

}  // namespace

std::vector<std::byte> encode_run_message(const RunMessage& message) {
  return kRunMessageCodec.encode(message);
}

std::optional<RunMessage> parse_run_message(std::span<const std::byte> bytes) {
  return kRunMessageCodec.decode(bytes);
}

void RecoveryTally::add(Rank rank, Incarnation life, const BlocksWithoutCopy& blocks) {
  BlocksWithoutCopy& count = by_incarnation_[{rank, life}];
  count = {count.restored + blocks.restored, count.recomputed + blocks.recomputed};
}

BlocksWithoutCopy RecoveryTally::sum() const {
  BlocksWithoutCopy all;
  for (const auto& [life, count] : by_incarnation_)
    all = {all.restored + count.restored, all.recomputed + count.recomputed};
  return all;
}

std::vector<std::byte> RecoveryTally::encode() const {
  std::vector<std::byte> bytes;
  for (const auto& [life, count] : by_incarnation_)
    append_fields(bytes, life.first, life.second, count.restored, count.recomputed);
  return bytes;
}

bool RecoveryTally::merge(std::span<const std::byte> bytes) {
  for (RecordDecoder fields(bytes); !fields.is_at_end();) {
    std::pair<Rank, Incarnation> life;
    BlocksWithoutCopy theirs;
    fields(life.first, life.second, theirs.restored, theirs.recomputed);
    if (!fields.ok()) return false;
    BlocksWithoutCopy& count = by_incarnation_[life];
    count = {std::max(count.restored, theirs.restored), std::max(count.recomputed, theirs.recomputed)};
  }
  return true;
}

}  // namespace concerto
