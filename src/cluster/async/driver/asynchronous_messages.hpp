// What travels on the mesh of an asynchronous run.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "concerto/node/asynchronous.hpp"

namespace concerto {

/// Of Message::type.
namespace mesh_type {
inline constexpr std::uint16_t kReplica = 0x5200;     ///< replication/message.hpp
inline constexpr std::uint16_t kRun = 0x5201;         ///< a RunMessage
inline constexpr std::uint16_t kMarker = 0x5202;      ///< the number of a sample of the consistency index
inline constexpr std::uint16_t kSnapshot = 0x5203;    ///< block_snapshots.hpp
inline constexpr std::uint16_t kEpochs = 0x5204;      ///< to a newcomer: asynchronous_epochs.hpp
inline constexpr std::uint16_t kSignOfLife = 0x5205;  ///< a RecoveryTally
inline constexpr std::uint16_t kGramPart = 0x520b;    ///< gram_parts.hpp
// Each of one RunService.
inline constexpr std::uint16_t kDial = 0x5206;
inline constexpr std::uint16_t kEpochSums = 0x5207;
inline constexpr std::uint16_t kSentinel = 0x5208;
inline constexpr std::uint16_t kAuto = 0x5209;
inline constexpr std::uint16_t kLeases = 0x520a;
}  // namespace mesh_type

[[nodiscard]] std::vector<std::byte> encode_run_message(const RunMessage& message);
/// Nothing for other bytes than those.
[[nodiscard]] std::optional<RunMessage> parse_run_message(std::span<const std::byte> bytes);

/// Blocks of which no member had a copy left.
struct BlocksWithoutCopy {
  std::uint64_t restored = 0;    ///< from a snapshot
  std::uint64_t recomputed = 0;  ///< from their entries and the other table
};

/// A grow-only counter of them, which ranks tell each other: the one that recovered a block may be the next to be lost.
class RecoveryTally {
 public:
  void add(Rank rank, Incarnation life, const BlocksWithoutCopy& blocks);
  [[nodiscard]] BlocksWithoutCopy sum() const;
  /// No bytes where nothing is counted.
  [[nodiscard]] std::vector<std::byte> encode() const;
  /// False: they are no such bytes.
  [[nodiscard]] bool merge(std::span<const std::byte> bytes);

 private:
  std::map<std::pair<Rank, Incarnation>, BlocksWithoutCopy> by_life_;
};

}  // namespace concerto
