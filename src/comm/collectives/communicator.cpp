// Expresses the collectives as exchanges, and names operations for error messages.
#include "comm/communicator.hpp"

#include <algorithm>
#include <array>
#include <utility>

#include <fmt/format.h>

#include "base/check.hpp"
#include "base/checksum.hpp"

namespace concerto {
namespace {

/// Removes the first `bytes` from `rest`, and returns them.
template <class Byte>
std::span<Byte> take_piece(std::span<Byte>& rest, std::size_t bytes) {
  CONCERTO_CHECK(bytes <= rest.size(), "a buffer is smaller than its pieces");
  return std::exchange(rest, rest.subspan(bytes)).first(bytes);
}

std::string_view name_of(OperationKind kind) {
  static constexpr std::array<std::string_view, 9> kNames{"exchange",  "all-gather",   "gather",
                                                          "broadcast", "barrier",      "all-to-all",
                                                          "transfer",  "GPU exchange", "agreement"};
  return std::to_underlying(kind) < kNames.size() ? kNames.at(std::to_underlying(kind)) : "an unknown operation";
}

}  // namespace

Pieces Communicator::empty_pieces() const {
  Pieces pieces;
  pieces.to.resize(size());
  pieces.from.resize(size());
  return pieces;
}

OperationHandle Communicator::all_gather(const OperationTag& tag, std::span<std::byte> buffer,
                                         std::span<const GatherBlock> blocks) {
  std::vector<GatherBlock> sorted(blocks.begin(), blocks.end());
  std::erase_if(sorted, [](const GatherBlock& block) { return block.bytes == 0; });
  std::ranges::sort(sorted, {}, &GatherBlock::offset);
  std::vector<Pieces> rounds{empty_pieces()};  // Round k carries the k-th run of each worker.
  std::vector<std::size_t> runs(size());
  std::vector<std::size_t> layout{buffer.size()};
  for (auto next = sorted.begin(); next != sorted.end();) {
    const auto [owner, offset, first_bytes] = *next;
    std::size_t end = offset + first_bytes;
    for (++next; next != sorted.end() && next->owner == owner && next->offset == end; ++next) end += next->bytes;
    CONCERTO_CHECK(owner < size() && end <= (next == sorted.end() ? buffer.size() : next->offset),
                   "blocks must have an owner, lie within the buffer and not overlap");
    if (runs[owner] == rounds.size()) rounds.push_back(empty_pieces());
    rounds[runs[owner]++].from[owner] = buffer.subspan(offset, end - offset);
    layout.insert(layout.end(), {owner, offset, end});
  }
  const OperationTag full_tag = tag.as(OperationKind::kAllGather, checksum(std::as_bytes(std::span(layout))));
  OperationHandle last;
  for (Pieces& pieces : rounds) {
    std::ranges::fill(pieces.to, pieces.from[rank()]);
    last = exchange(full_tag, pieces);
  }
  return last;
}

OperationHandle Communicator::gather(const OperationTag& tag, Rank root, std::span<const std::byte> mine,
                                     std::span<std::byte> received, std::span<const std::size_t> sizes) {
  CONCERTO_CHECK(root < size() && sizes.size() == size() && mine.size() == sizes[rank()],
                 "a gather needs a root and the size of each worker's piece");
  Pieces pieces = empty_pieces();
  pieces.to[root] = mine;
  for (Rank peer = 0; peer < size() && rank() == root; ++peer) pieces.from[peer] = take_piece(received, sizes[peer]);
  return exchange(tag.as(OperationKind::kGather, checksum(std::as_bytes(sizes)) + root), pieces);
}

OperationHandle Communicator::all_to_all(const OperationTag& tag, std::span<const std::byte> given,
                                         std::span<std::byte> received, std::span<const std::size_t> sizes) {
  const std::size_t workers = size();
  CONCERTO_CHECK(sizes.size() == workers * workers, "an all-to-all needs a size for each pair of workers");
  Pieces pieces;
  for (std::size_t peer = 0; peer < workers; ++peer) {
    pieces.to.push_back(take_piece(given, sizes[rank() * workers + peer]));
    pieces.from.push_back(take_piece(received, sizes[peer * workers + rank()]));
  }
  return exchange(tag.as(OperationKind::kAllToAll, checksum(std::as_bytes(sizes))), pieces);
}

OperationHandle Communicator::broadcast(const OperationTag& tag, Rank root, std::span<std::byte> buffer) {
  Pieces pieces = empty_pieces();
  pieces.from.at(root) = buffer;
  if (rank() == root) std::ranges::fill(pieces.to, buffer);
  return exchange(tag.as(OperationKind::kBroadcast, buffer.size() * size() + root), pieces);
}

OperationHandle Communicator::barrier(const OperationTag& tag) {
  return exchange(tag.as(OperationKind::kBarrier), empty_pieces());
}

std::string to_string(const OperationTag& tag) {
  return fmt::format("{} (membership {}, step {}, {}, operation {})", name_of(tag.kind), tag.membership, tag.step,
                     to_string(tag.purpose), tag.index);
}

std::string_view to_string(Purpose purpose) noexcept {
  switch (purpose) {
    case Purpose::kUserRows:
      return "user factors";
    case Purpose::kItemRows:
      return "item factors";
    case Purpose::kEpochSums:
      return "epoch totals";
    case Purpose::kDataFacts:
      return "data set statistics";
    case Purpose::kResultRows:
      return "final factors";
    case Purpose::kEndOfTraining:
      return "end of training";
    case Purpose::kReadiness:
      return "setup";
    case Purpose::kPublication:
      return "publication decision";
    case Purpose::kModelFiles:
      return "writing the model";
    case Purpose::kPacing:
      return "pacing";
    case Purpose::kConsistencyMetrics:
      return "consistency metrics";
    case Purpose::kLinkProbe:
      return "link probe";
    case Purpose::kRecovery:
      return "recovery";
    case Purpose::kSnapshots:
      return "snapshots";
    case Purpose::kPreparation:
      return "preparing the data";
  }
  return "an unknown purpose";
}

}  // namespace concerto
