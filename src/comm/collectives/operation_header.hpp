// The header with which a worker tells a peer which operation it has started, and how many bytes it sends and expects.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"

#include "comm/communicator.hpp"
#include "comm/formation.hpp"

namespace concerto {

/// A worker's part in an operation. Operations of one role meet those of the peer in the order in which they start.
enum class OperationRole : std::uint8_t { kRound, kSender, kReceiver };

struct OperationHeader {
  OperationTag tag;
  OperationRole role = OperationRole::kRound;
  std::uint64_t round = 0;  ///< Counts the exchanges of the communicator from 1. It is 0 for a send or a receive.
  std::uint64_t gives = 0;  ///< The size of the piece for the peer.
  std::uint64_t takes = 0;  ///< The size of the piece from the peer.
  friend bool operator==(const OperationHeader&, const OperationHeader&) = default;
};

inline constexpr std::size_t kHeaderBytes = 58;
/// A piece of up to this size travels in the same message as its header, without waiting for the receiver.
inline constexpr std::size_t kShortPieceBytes = std::size_t{64} << 10U;

[[nodiscard]] constexpr bool is_short_piece(std::uint64_t bytes) noexcept {
  return bytes <= kShortPieceBytes;
}

/// Returns the message that holds `header`, followed by `piece` if that is short.
[[nodiscard]] std::vector<std::byte> encode(const OperationHeader& header, std::span<const std::byte> piece);
/// Returns the header of such a message, or nullopt if the message is invalid.
[[nodiscard]] std::optional<OperationHeader> decode(std::span<const std::byte> message) noexcept;

/// Returns a failure of the kind kMismatch, unless the headers of worker `self` and of `peer` belong together.
[[nodiscard]] std::optional<CommFailure> disagreement(const OperationHeader& mine, const OperationHeader& theirs,
                                                      Rank self, Rank peer, const Formation& formation);

}  // namespace concerto
