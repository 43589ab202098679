// Encodes the headers of operations, and describes how two of them differ.
#include "comm/collectives/operation_header.hpp"

#include <string>

#include <fmt/format.h>

#include "base/codec/little_endian.hpp"

namespace concerto {

std::vector<std::byte> encode(const OperationHeader& header, std::span<const std::byte> piece) {
  const OperationTag& tag = header.tag;
  const auto fields = little_endian(tag.membership, tag.purpose, tag.step, tag.index, tag.kind, tag.layout, header.role,
                                    header.round, header.gives, header.takes);
  static_assert(fields.size() == kHeaderBytes);
  std::vector<std::byte> message(fields.begin(), fields.end());
  if (is_short_piece(piece.size())) append_array(message, piece);
  return message;
}

std::optional<OperationHeader> decode(std::span<const std::byte> message) noexcept {
  LittleEndianReader in(message);
  OperationHeader header;
  OperationTag& tag = header.tag;
  in.read(tag.membership, tag.purpose, tag.step, tag.index, tag.kind, tag.layout, header.role, header.round,
          header.gives, header.takes);
  const std::uint64_t attached = is_short_piece(header.gives) ? header.gives : 0;
  if (!in.ok() || header.role > OperationRole::kReceiver || in.rest().size() != attached) return std::nullopt;
  return header;
}

std::optional<CommFailure> disagreement(const OperationHeader& mine, const OperationHeader& theirs, Rank self,
                                        Rank peer, const Formation& formation) {
  const Rank own = formation.rank_at(self);
  const Rank other = formation.rank_at(peer);
  const auto failure = [&](std::string message) {
    return CommFailure{{FailureKind::kMismatch, std::move(message)}, mine.tag, {peer}};
  };
  const auto conflict = [&](const std::string& what) {
    return failure(fmt::format("ranks {} and {} disagree on {}: {}", own, other, to_string(mine.tag), what));
  };
  if (mine.tag != theirs.tag.as(theirs.tag.kind, mine.tag.layout)) {
    return failure(
        fmt::format("rank {} is at {}, but rank {} is at {}", own, to_string(mine.tag), other, to_string(theirs.tag)));
  }
  if (mine.tag.layout != theirs.tag.layout) {
    return conflict(mine.tag.kind == OperationKind::kAgreement
                        ? "the numbers of rounds differ"
                        : "the roots differ, or the bytes are partitioned differently");
  }
  if (mine.takes != theirs.gives)
    return conflict(fmt::format("the sizes are {} and {} bytes", mine.takes, theirs.gives));
  if (mine.gives != theirs.takes)
    return conflict(fmt::format("the sizes are {} and {} bytes", mine.gives, theirs.takes));
  return std::nullopt;
}

}  // namespace concerto
