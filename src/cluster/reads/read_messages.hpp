// What readers of a running job ask its ranks, and are answered. A rank speaks only of blocks that it owns, and gives
// only versions that are stable; whatever else it is asked for is not served, and the reader asks again.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <tuple>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/comm/channel.hpp"
#include "concerto/model/model.hpp"

namespace concerto {

/// The most bytes of rows, or of a description, in one answer; but one row always fits.
inline constexpr std::size_t kMostReadBytes = std::size_t{2} << 20U;

/// Which state of a block it is.
struct BlockStamp {
  std::uint32_t start = 0;  ///< the roster in which the run began, or was last rolled back; 0: no state at all
  std::uint64_t term = 0;
  std::uint64_t serial = 0;
  std::uint32_t epoch = 0;  ///< that is complete in it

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

struct ReadQuestion {
  enum class Kind : std::uint8_t {
    kSurvey,       ///< which blocks it owns, in which states
    kRows,         ///< `rows` of `block`
    kDescription,  ///< encode_description from `offset` on
  };
  Kind kind = Kind::kSurvey;
  std::uint64_t layout = 0;  ///< that the other two are of
  std::uint32_t block = 0;
  std::uint64_t offset = 0;
  std::vector<RowIndex> rows{};
  std::uint64_t id = 0;
  friend bool operator==(const ReadQuestion&, const ReadQuestion&) = default;
};

struct ReadAnswer {
  bool is_served = false;
  std::uint64_t layout = 0;
  std::vector<OwnedBlock> blocks{};  ///< kRows: the one
  std::uint64_t total = 0;           ///< bytes of the whole description
  std::vector<std::byte> bytes{};    ///< of it; or each row's factors, and its bias if there are any
  std::uint64_t id = 0;              ///< of the question
  friend bool operator==(const ReadAnswer&, const ReadAnswer&) = default;
};

[[nodiscard]] Message encode_read(const ReadQuestion& question);
[[nodiscard]] Message encode_read(const ReadAnswer& answer);
/// Nothing for anything that encode_read does not write.
[[nodiscard]] std::optional<ReadQuestion> parse_read_question(const Message& message);
[[nodiscard]] std::optional<ReadAnswer> parse_read_answer(const Message& message);

struct BlockRows {
  Side side = Side::kItems;
  std::vector<RowRange> pieces;  ///< ascending
};
/// Tells one cutting of a run's tables from another. `mark`: Group::mark().
[[nodiscard]] std::uint64_t layout_of(std::span<const BlockRows> blocks, const std::string& mark);

/// What a reader must know beside factors.
struct JobDescription {
  Model model;  ///< without tables
  std::uint32_t rank = 0;
  std::vector<BlockRows> blocks;  ///< cover both tables exactly once
  std::string snapshots;          ///< their folder, absolute; empty: there are none
  std::string data;               ///< SnapshotHead::data
};
[[nodiscard]] std::vector<std::byte> encode_description(const JobDescription& description);
/// Error{kCorrupt} for other bytes.
[[nodiscard]] JobDescription parse_description(std::span<const std::byte> bytes);

}  // namespace concerto
