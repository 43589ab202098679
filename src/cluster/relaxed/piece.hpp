// What workers send each other at the relaxed levels: the pieces of rounds, and the status that goes with each.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <vector>

#include "concerto/base/ids.hpp"

namespace concerto {

enum class RoundKind : std::uint8_t {
  kTotals,       ///< The owners' parts of the fixed side's Gram matrix. At a relaxed level, it opens every sweep.
  kSamples,      ///< The rows from which the solver samples negatives.
  kRows,         ///< Narrow rows are solved. They go to their mirrors, or the mirrors that they need are fetched.
  kPartialSums,  ///< Sums for a tile of wide rows go to the owners.
  kResults,      ///< The owners' results for the tile come back.
  kPart,         ///< SGD trains a part of the circulating matrix, and passes it on.
  kWideRows,     ///< At a relaxed level, the new rows of a tile replace the results of its last pass.
  kTally,        ///< At a relaxed level, each worker's share of the loss ends an iteration.
};

/// A round of the job. Sweeps count from 0 since the workers last connected.
struct RoundPosition {
  std::uint32_t sweep = 0;
  std::uint32_t round = 0;
  friend auto operator<=>(const RoundPosition&, const RoundPosition&) = default;
};

/// Returns the version of a part of SGD that was trained in this round.
[[nodiscard]] constexpr std::uint64_t version_of(RoundPosition round) noexcept {
  return std::uint64_t{round.sweep} << 32U | round.round;
}

/// What a piece is a version of.
struct PieceSlot {
  Side side = Side::kItems;
  RoundKind kind = RoundKind::kTotals;
  std::uint32_t block = 0;
  std::uint32_t pass = 0;
  friend auto operator<=>(const PieceSlot&, const PieceSlot&) = default;

  [[nodiscard]] bool has_rows() const noexcept {
    return kind == RoundKind::kRows || kind == RoundKind::kWideRows || kind == RoundKind::kPart;
  }
  /// Returns whether a piece is still of use after its round.
  [[nodiscard]] bool lasts() const noexcept {
    return kind != RoundKind::kSamples && kind != RoundKind::kResults && pass == 0;
  }
};

enum class RowEncoding : std::uint8_t {
  kExact,
  kInt16,
  kInt8,     ///< Whole rows, as changes from zero.
  kChanges,  ///< Changes of 8 bits from the sender's previous version.
};

/// A worker's account of an iteration.
struct Tally {
  double progress = 0.0;     ///< The epochs that the job had completed before.
  double share = 1.0;        ///< The fraction of its work that it did not skip.
  double seconds = 0.0;      ///< The time that all of its work would have taken.
  bool votes = false;        ///< Whether it is ready for a barrier.
  bool closes = false;       ///< Whether it trained the iteration as the last one.
  double sweep_ratio = 1.0;  ///< The time for a unit of work in its second sweep, relative to its first.
};

using Payload = std::shared_ptr<const std::vector<std::byte>>;

struct Piece {
  Payload payload{};  ///< If it is null, the piece only says that the sender is past the round.
  RowEncoding encoding = RowEncoding::kExact;
  std::uint64_t version = 0;  ///< Orders the pieces of a slot that several workers write.
  // The state machine sets the other fields.
  RoundPosition at{};
  PieceSlot slot{};
  std::uint32_t epoch = 0;
  Tally tally{};
  Rank sender = 0;
  bool is_current = false;  ///< Whether it has met its deadline.

  [[nodiscard]] std::size_t bytes() const noexcept { return payload ? payload->size() : 0; }
};

/// What a worker knew when it sent a message. Every field only grows.
struct PeerStatus {
  std::uint32_t sweep = 0;
  double progress = 0.0;       ///< The epochs that were complete when the iteration of `sweep` began.
  std::uint32_t barriers = 0;  ///< The number of barriers that have been called for.
  bool is_closing = false;
  std::uint64_t received = 0;  ///< The number of pieces that it has received from the addressee.
  double stamp = 0.0;          ///< The sender's clock.
  double echo = 0.0;           ///< The last `stamp` that it has received from the addressee.
};

struct PeerMessage {
  PeerStatus status;
  std::optional<Piece> piece{};
};

/// Encodes a message without its payload. `run` tells apart the trainings that share a connection.
[[nodiscard]] std::vector<std::byte> encode_head(const PeerMessage& message, std::uint32_t run);
/// Returns the message and its run, or nullopt if the bytes are malformed.
[[nodiscard]] std::optional<std::pair<PeerMessage, std::uint32_t>> parse_message(std::span<const std::byte> head,
                                                                                 Payload body);

}  // namespace concerto
