// Headers of operations: their bytes, and what to say when two do not agree.
#include "comm/collectives/operation_header.hpp"

#include <algorithm>
#include <string>
#include <vector>

#include <fmt/format.h>

#include "base/checksum.hpp"
#include "base/codec/little_endian.hpp"

namespace concerto {
namespace {

constexpr std::uint32_t kMagic = 0x6d6f6343;  // "Ccom"
constexpr std::uint16_t kVersion = 1;

std::string describe(const OperationHeader& header) {
  return describe(header.kind, header.tag);
}

/// What differs between two headers of the same kind and tag.
std::string difference(const OperationHeader& mine, const OperationHeader& theirs, const Formation& formation) {
  if (mine.group != theirs.group) return "the workers belong to different groups";
  if (mine.root != theirs.root) {
    return fmt::format("the roots are {} and {}", formation.rank_at(mine.root), formation.rank_at(theirs.root));
  }
  if (mine.bytes != theirs.bytes) return fmt::format("the sizes are {} and {} bytes", mine.bytes, theirs.bytes);
  return fmt::format("the {} bytes are partitioned differently", mine.bytes);
}

}  // namespace

std::string describe(OperationKind kind, const OperationTag& tag) {
  return fmt::format("{} ({})", to_string(kind), to_string(tag));
}

HeaderBytes encode(const OperationHeader& header) noexcept {
  const auto fields = little_endian(kMagic, kVersion, static_cast<std::uint16_t>(header.kind), header.root,
                                    header.sender, header.tag.membership, header.tag.purpose, header.tag.step,
                                    header.tag.index, header.bytes, header.layout, header.group);
  const auto sum = little_endian(checksum(fields));
  static_assert(fields.size() + sum.size() == kHeaderBytes);
  HeaderBytes bytes{};
  std::ranges::copy(sum, std::ranges::copy(fields, bytes.begin()).out);
  return bytes;
}

std::optional<OperationHeader> decode(const HeaderBytes& bytes) noexcept {
  LittleEndianReader in(bytes);
  OperationHeader header;
  std::uint32_t magic = 0;
  std::uint16_t version = 0;
  std::uint16_t kind = 0;
  in.read(magic, version, kind, header.root, header.sender, header.tag.membership, header.tag.purpose, header.tag.step,
          header.tag.index, header.bytes, header.layout, header.group);
  if (magic != kMagic || version != kVersion || kind > static_cast<std::uint16_t>(OperationKind::kAllToAll) ||
      in.number<std::uint64_t>() != checksum(std::span(bytes).first(kHeaderBytes - sizeof(std::uint64_t)))) {
    return std::nullopt;
  }
  header.kind = static_cast<OperationKind>(kind);
  return header;
}

std::uint64_t layout_digest(std::size_t buffer_bytes, std::span<const GatherBlock> blocks) {
  std::vector<std::uint64_t> numbers{buffer_bytes};
  numbers.reserve(1 + 3 * blocks.size());
  for (const GatherBlock& block : blocks) {
    numbers.insert(numbers.end(),
                   {std::uint64_t{block.owner}, std::uint64_t{block.offset}, std::uint64_t{block.bytes}});
  }
  return checksum(std::as_bytes(std::span(numbers)));
}

std::uint64_t layout_digest(std::span<const std::size_t> sizes) {
  const std::vector<std::uint64_t> numbers(sizes.begin(), sizes.end());
  return checksum(std::as_bytes(std::span(numbers)));
}

std::optional<Failure> disagreement(const OperationHeader& mine, const HeaderBytes& received, Rank peer,
                                    const Formation& formation) {
  const Rank self = formation.rank_at(mine.sender);
  const Rank other = formation.rank_at(peer);
  const std::optional<OperationHeader> theirs = decode(received);
  if (!theirs || theirs->sender != peer) {
    return Failure{FailureKind::kCorrupt,
                   fmt::format("{}: rank {} sent an invalid operation header", describe(mine), other)};
  }
  OperationHeader expected = mine;
  expected.sender = peer;
  if (*theirs == expected) return std::nullopt;
  if (theirs->kind != mine.kind || !(theirs->tag == mine.tag)) {
    return Failure{FailureKind::kMismatch, fmt::format("rank {} is at {}, but rank {} is at {}", self, describe(mine),
                                                       other, describe(*theirs))};
  }
  return Failure{FailureKind::kMismatch, fmt::format("ranks {} and {} disagree on {}: {}", self, other, describe(mine),
                                                     difference(mine, *theirs, formation))};
}

}  // namespace concerto
