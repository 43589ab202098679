// The header of a prepared directory: shapes, and every file's length and checksums. To bytes and back; it neither
// opens nor checks the other files.
// README.md in this folder describes the format.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"

#include "data/dataset.hpp"

namespace concerto::prepared {

inline constexpr std::string_view kHeaderName = "prepared.bin";
inline constexpr const char* kTestPart = "test";
inline constexpr const char* kValidationPart = "validation";
inline constexpr const char* kLeftOutPart = "left_out";
inline constexpr const char* kLeftOutLines = "left_out.lines";
inline constexpr const char* kInputPart = "input";  ///< With the next file, it holds the `InputLines`.
inline constexpr const char* kInputLines = "input.lines";
inline constexpr const char* kDateOrderName = "date_order";
inline constexpr const char* kSourceLines = "source.lines";
/// A file of lines has a checksum for each block of this size, or one for all.
inline constexpr std::uint64_t kBlockBytes = std::uint64_t{128} << 10U;
inline constexpr const char* kMergedName = "by_user.merged";
/// That file has a checksum for each 8,192 interactions of a part.
inline constexpr std::uint64_t kMergedPieceBytes = std::uint64_t{20} << 13U;
inline constexpr const char* kRecordName = "record";
inline constexpr const char* kPairsName = "pairs";
inline constexpr const char* kPartsName = "parts";

/// A directory may be replaced if it has no other files than these.
inline constexpr auto kFileNames = std::to_array<std::string_view>(
    {kHeaderName,        "users.ids",      "items.ids",       "by_user.offsets", "by_user.columns",  "by_user.values",
     "by_user.times",    "by_user.places", "by_item.offsets", "by_item.columns", "by_item.values",   "test.offsets",
     "test.columns",     "test.values",    "test.unknown",    "test.names",      "left_out.offsets", "left_out.columns",
     "left_out.unknown", kLeftOutLines,    kSourceLines,      kMergedName,       kRecordName,        kPairsName,
     "input.offsets",    "input.columns",  "input.values",    "input.times",     "input.unknown",    kInputLines,
     kDateOrderName});

struct FileRecord {
  std::string name;
  std::uint64_t bytes = 0;
  std::vector<std::uint64_t> checksums;  ///< of its pieces, in order
};

struct Header {
  RowIndex users = 0;
  RowIndex items = 0;
  EntryIndex entries = 0;
  bool has_values = false;
  bool has_times = false;
  bool has_test = false;
  EntryIndex test_entries = 0;
  bool test_has_values = false;
  std::uint64_t test_unknown = 0;
  std::uint64_t test_unknown_users = 0;
  MergeFacts merging;
  std::vector<FileRecord> files;
};

[[nodiscard]] std::vector<std::byte> header_image(const Header& header);

/// Error naming `where`: kCorrupt for what is no header, truncated or altered; kUnsupported for another version.
[[nodiscard]] Header parse_header(std::span<const std::byte> bytes, const std::string& where);

}  // namespace concerto::prepared
