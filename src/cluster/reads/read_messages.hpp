// The requests that readers of a running job send to its workers, and the replies. A worker answers only for blocks
// that it owns, and only from completed epochs. It declines any other request, and the reader then asks again.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <tuple>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/model/model.hpp"

#include "comm/channel.hpp"

namespace concerto {

/// The most bytes of rows or of an encoded `JobDescription` in one answer. An answer may exceed this by one row.
inline constexpr std::size_t kMostReadBytes = std::size_t{2} << 20U;

/// Identifies a version of a block.
struct BlockStamp {
  /// The epoch of the membership view in which the run began or was last rolled back. 0 means that there is no version.
  std::uint32_t start = 0;
  std::uint64_t term = 0;
  std::uint64_t serial = 0;
  std::uint32_t epoch = 0;  ///< The last training epoch that is complete in this version.

  [[nodiscard]] bool is_before(const BlockStamp& other) const noexcept {
    return std::tie(start, term, serial) < std::tie(other.start, other.term, other.serial);
  }
  friend bool operator==(const BlockStamp&, const BlockStamp&) = default;
};

struct OwnedBlock {
  std::uint32_t block = 0;
  BlockStamp stamp;
  friend bool operator==(const OwnedBlock&, const OwnedBlock&) = default;
};

struct ReadRequest {
  enum class Kind : std::uint8_t {
    kListBlocks,   ///< Asks which blocks the worker owns, and in which versions.
    kRows,         ///< Asks for `rows` of `block`.
    kDescription,  ///< Asks for the output of `encode_description`, starting at `offset`.
  };
  Kind kind = Kind::kListBlocks;
  /// The `block_layout_checksum()` value that a `kRows` or `kDescription` request refers to.
  std::uint64_t layout = 0;
  std::uint32_t block = 0;
  std::uint64_t offset = 0;
  std::vector<RowIndex> rows{};
  std::uint64_t id = 0;
  friend bool operator==(const ReadRequest&, const ReadRequest&) = default;
};

struct ReadResponse {
  bool is_served = false;
  std::uint64_t layout = 0;
  std::vector<OwnedBlock> blocks{};  ///< The worker's blocks for `kListBlocks`, or the requested block for `kRows`.
  std::uint64_t total = 0;           ///< The size of the whole encoded `JobDescription` in bytes.
  /// A part of the encoded `JobDescription`, or the requested rows. Each row has its factors, followed by its bias if
  /// the model has biases.
  std::vector<std::byte> bytes{};
  std::uint64_t id = 0;  ///< The `id` of the request.
  friend bool operator==(const ReadResponse&, const ReadResponse&) = default;
};

[[nodiscard]] Message encode_read(const ReadRequest& question);
[[nodiscard]] Message encode_read(const ReadResponse& answer);
/// These functions parse the output of `encode_read`, and return nullopt for any other message.
[[nodiscard]] std::optional<ReadRequest> parse_read_request(const Message& message);
[[nodiscard]] std::optional<ReadResponse> parse_read_response(const Message& message);

struct BlockRows {
  Side side = Side::kItems;
  std::vector<RowRange> pieces;  ///< The block's row ranges in ascending order.
};
/// Returns a checksum that identifies how a run's factor matrices are divided into blocks. `mark` identifies the run
/// (see `Group::run_id()`).
[[nodiscard]] std::uint64_t block_layout_checksum(std::span<const BlockRows> blocks, const std::string& mark);

/// Everything that a reader needs besides the factors.
struct JobDescription {
  Model model;  ///< The model without its factor matrices.
  std::uint32_t rank = 0;
  std::vector<BlockRows> blocks;  ///< These cover every row of both matrices exactly once.
  std::string snapshots;  ///< The absolute path of the checkpoint folder, or empty if the job writes no checkpoints.
  std::string data;       ///< Identifies the training data (see `SnapshotHead::data`).
};
[[nodiscard]] std::vector<std::byte> encode_description(const JobDescription& description);
/// Parses the output of `encode_description`. Throws Error{kCorrupt} if the bytes are malformed.
[[nodiscard]] JobDescription parse_description(std::span<const std::byte> bytes);

}  // namespace concerto
