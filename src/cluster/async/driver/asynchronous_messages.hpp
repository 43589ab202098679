// The messages that the workers of an asynchronous run exchange over the mesh.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "cluster/async/protocol/asynchronous.hpp"

namespace concerto {

/// The values of `Message::type`.
namespace mesh_type {
inline constexpr std::uint16_t kReplica = 0x5200;    ///< See replication/message.hpp.
inline constexpr std::uint16_t kRun = 0x5201;        ///< A `RunMessage`.
inline constexpr std::uint16_t kMarker = 0x5202;     ///< Requests a numbered sample for the consistency index.
inline constexpr std::uint16_t kSnapshot = 0x5203;   ///< See block_snapshots.hpp.
inline constexpr std::uint16_t kEpochs = 0x5204;     ///< The epoch history, for a joining worker.
inline constexpr std::uint16_t kKeepAlive = 0x5205;  ///< A keep-alive message with a `RecoveryTally`.
inline constexpr std::uint16_t kGramPart = 0x520b;   ///< See gram_parts.hpp.
// Each of these types belongs to one `RunService`.
inline constexpr std::uint16_t kDial = 0x5206;
inline constexpr std::uint16_t kEpochSums = 0x5207;
inline constexpr std::uint16_t kSentinel = 0x5208;
inline constexpr std::uint16_t kAuto = 0x5209;
inline constexpr std::uint16_t kLeases = 0x520a;
}  // namespace mesh_type

[[nodiscard]] std::vector<std::byte> encode_run_message(const RunMessage& message);
/// Returns nullopt if the bytes are not an encoded `RunMessage`.
[[nodiscard]] std::optional<RunMessage> parse_run_message(std::span<const std::byte> bytes);

/// Counts the blocks that had to be recovered because no member had a copy left.
struct BlocksWithoutCopy {
  std::uint64_t restored = 0;  ///< Blocks restored from a checkpoint.
  /// Blocks not restored from a checkpoint. Those with a single writer are recomputed from their interactions and the
  /// other factor matrix.
  std::uint64_t recomputed = 0;
};

/// A grow-only distributed counter of recovered blocks. Workers exchange it, because the worker that recovered a block
/// may be lost next.
class RecoveryTally {
 public:
  void add(Rank rank, Incarnation life, const BlocksWithoutCopy& blocks);
  [[nodiscard]] BlocksWithoutCopy sum() const;
  /// Returns the encoded counts, which are empty if nothing was counted.
  [[nodiscard]] std::vector<std::byte> encode() const;
  /// Merges another worker's encoded counts. Returns false if the bytes are malformed.
  [[nodiscard]] bool merge(std::span<const std::byte> bytes);

 private:
  std::map<std::pair<Rank, Incarnation>, BlocksWithoutCopy> by_incarnation_;
};

}  // namespace concerto
