// A `RunMessage` is encoded as a byte of flags, two phases, the number of the membership record, and the job's
// position. A `RecoveryTally` is encoded as the rank, the incarnation and two counts for each incarnation.
#include "cluster/async/driver/asynchronous_messages.hpp"

#include <algorithm>
#include <array>

#include "concerto/base/little_endian.hpp"

namespace concerto {
namespace {

/// The flags in the order of their bits.
constexpr std::array kRunMessageFlags{&RunMessage::is_directive, &RunMessage::asks_for_end, &RunMessage::is_backed_up,
                                      &RunMessage::has_caught_up};

}  // namespace

std::vector<std::byte> encode_run_message(const RunMessage& message) {
  unsigned bits = 0;
  for (std::size_t i = 0; i < kRunMessageFlags.size(); ++i) bits |= message.*kRunMessageFlags[i] ? 1U << i : 0U;
  std::vector<std::byte> bytes;
  append_numbers(bytes, static_cast<std::uint8_t>(bits), message.phase, message.complete, message.record);
  append_numbers(bytes, message.position.half_sweep, message.position.missed, message.position.closing,
                 message.position.completed);
  return bytes;
}

std::optional<RunMessage> parse_run_message(std::span<const std::byte> bytes) {
  LittleEndianReader in(bytes);
  unsigned bits = in.number<std::uint8_t>();
  RunMessage message;
  in.read(message.phase, message.complete, message.record);
  in.read(message.position.half_sweep, message.position.missed, message.position.closing, message.position.completed);
  for (const auto flag : kRunMessageFlags) {
    message.*flag = (bits & 1U) != 0;
    bits >>= 1U;
  }
  const bool is_known = bits == 0 && message.phase <= RunPhase::kFinished && message.complete <= RunPhase::kFinished;
  if (!in.ok() || !in.rest().empty() || !is_known) return std::nullopt;
  return message;
}

void RecoveryTally::add(Rank rank, Incarnation life, const BlocksWithoutCopy& blocks) {
  BlocksWithoutCopy& count = by_life_[{rank, life}];
  count = {count.restored + blocks.restored, count.recomputed + blocks.recomputed};
}

BlocksWithoutCopy RecoveryTally::sum() const {
  BlocksWithoutCopy all;
  for (const auto& [life, count] : by_life_) all = {all.restored + count.restored, all.recomputed + count.recomputed};
  return all;
}

std::vector<std::byte> RecoveryTally::encode() const {
  std::vector<std::byte> bytes;
  for (const auto& [life, count] : by_life_) {
    append_numbers(bytes, life.first, life.second, count.restored, count.recomputed);
  }
  return bytes;
}

bool RecoveryTally::merge(std::span<const std::byte> bytes) {
  for (LittleEndianReader in(bytes); !in.rest().empty();) {
    std::pair<Rank, Incarnation> life;
    BlocksWithoutCopy theirs;
    in.read(life.first, life.second, theirs.restored, theirs.recomputed);
    if (!in.ok()) return false;
    BlocksWithoutCopy& count = by_life_[life];
    count = {std::max(count.restored, theirs.restored), std::max(count.recomputed, theirs.recomputed)};
  }
  return true;
}

}  // namespace concerto
