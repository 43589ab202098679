// Serializes checkpoint manifests and receipts. Each ends with a checksum of its contents, which is verified before any
// value is used.
#include "model/snapshot/snapshot_format.hpp"

#include <algorithm>
#include <charconv>
#include <limits>
#include <map>
#include <span>
#include <utility>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/checksum.hpp"
#include "base/codec/little_endian.hpp"
#include "base/codec/record.hpp"

namespace concerto::snapshots {
namespace {

constexpr std::string_view kManifestMagic = "concerto-snapshot\n";
constexpr std::string_view kReceiptMagic = "concerto-receipt\n";
constexpr std::uint32_t kSnapshotFormat = 1;
constexpr std::int64_t kLastSecond = 253'402'300'799;  // The last second of the year 9999.

/// Returns an encoder that already holds the header of a file.
RecordEncoder<> begin_with_header(std::string_view magic) {
  RecordEncoder out;
  out.to_end(magic);
  out(kSnapshotFormat);
  return out;
}

std::string end_with_checksum(const RecordEncoder<>& out) {
  std::string bytes = out.text();
  append_numbers(bytes, checksum(std::as_bytes(std::span(bytes))));
  return bytes;
}

/// Returns a decoder for the fields between the header and the checksum.
RecordDecoder<> verify_header_and_checksum(std::string_view magic, std::string_view text, const std::string& where) {
  constexpr std::size_t kSumBytes = sizeof(std::uint64_t);
  const std::span<const std::byte> bytes = std::as_bytes(std::span(text));
  if (bytes.size() < kSumBytes) throw Error(ErrorCode::kCorrupt, "file is truncated", where);
  LittleEndianReader in(bytes.first(bytes.size() - kSumBytes));
  if (checksum(in.rest()) != LittleEndianReader(bytes.last(kSumBytes)).number<std::uint64_t>()) {
    throw Error(ErrorCode::kCorrupt, "file is truncated or corrupt: its checksum does not match", where);
  }
  if (in.text(magic.size()) != magic) throw Error(ErrorCode::kCorrupt, "file is not of the expected type", where);
  if (const auto format = in.number<std::uint32_t>(); format != kSnapshotFormat) {
    throw Error(ErrorCode::kUnsupported,
                fmt::format("the checkpoint has format {}, but this version of Concerto reads only format {}; use the "
                            "version that wrote it",
                            format, kSnapshotFormat),
                where);
  }
  return RecordDecoder(in.rest());
}

void require_end(const RecordDecoder<>& in, const std::string& where) {
  if (!in.is_whole()) throw Error(ErrorCode::kCorrupt, "file contains invalid values", where);
}

/// The checksums of a block have no length before them, because their number follows from its other fields.
void block_checksums(RecordEncoder<>& out, const StoredBlock& stored) {
  out.to_end(stored.checksums);
}

void block_checksums(RecordDecoder<>& in, StoredBlock& stored) {
  const RowRange rows = stored.block.rows;
  const std::uint64_t piece_floats = std::uint64_t{stored.piece_rows} * stored.width;
  in.require(rows.begin < rows.end && piece_floats > 0 && piece_floats <= kMostPieceFloats);
  if (in.ok()) in.array(stored.checksums, (rows.size() - 1) / stored.piece_rows + 1);
}

void part_fields(auto& fields, auto& part) {
  fields(part.writer);
  fields.each(part.blocks, [&](auto& stored) {
    auto& block = stored.block;
    fields(block.table, block.rows.begin, block.rows.end, block.term, block.serial, block.clock);
    fields(stored.width, stored.piece_rows);
    block_checksums(fields, stored);
  });
}

void manifest_fields(auto& fields, auto& snapshot) {
  auto& head = snapshot.head;
  fields(snapshot.run, snapshot.finished, head.epoch, head.ranks, head.data, head.config, head.record);
  fields.require(snapshot.finished >= 0 && snapshot.finished <= kLastSecond);
  fields.each(head.tables, [&](auto& table) { fields(table.name, table.rows, table.width); });
  fields.each(snapshot.parts, [&](auto& part) { part_fields(fields, part); });
}

/// Returns an error message if `ranges` do not cover the rows of `table` exactly once, and otherwise an empty string.
std::string find_coverage_error(const SnapshotTable& table, std::vector<RowRange> ranges) {
  std::ranges::sort(ranges, {}, &RowRange::begin);
  ranges.push_back({table.rows, table.rows});
  RowIndex next = 0;
  for (const RowRange& rows : ranges) {
    if (rows.end > table.rows)
      return fmt::format("the checkpoint has rows beyond the {} rows of {}", table.rows, table.name);
    if (rows.begin > next)
      return fmt::format("the checkpoint is missing rows {} to {} of {}", next, rows.begin - 1, table.name);
    if (rows.begin < next) return fmt::format("the checkpoint contains row {} of {} twice", rows.begin, table.name);
    next = rows.end;
  }
  return {};
}

std::string find_layout_error(const Snapshot& snapshot) {
  // The width and the row ranges of each table.
  std::map<std::string_view, std::pair<std::uint32_t, std::vector<RowRange>>> found;
  for (const SnapshotTable& table : snapshot.head.tables) {
    if (found.contains(table.name)) return fmt::format("the checkpoint contains the matrix {} twice", table.name);
    found[table.name].first = table.width;
  }
  std::int64_t writer_before = -1;
  for (const StoredPart& part : snapshot.parts) {
    if (std::exchange(writer_before, part.writer) >= part.writer) return "the parts of the checkpoint are out of order";
    for (const StoredBlock& stored : part.blocks) {
      const auto table = found.find(stored.block.table);
      if (table == found.end() || table->second.first != stored.width) {
        return fmt::format("the checkpoint has rows of {}, but no such matrix of width {}", stored.block.table,
                           stored.width);
      }
      table->second.second.push_back(stored.block.rows);
    }
  }
  for (const SnapshotTable& table : snapshot.head.tables) {
    if (std::string flaw = find_coverage_error(table, std::move(found[table.name].second)); !flaw.empty()) return flaw;
  }
  return {};
}

}  // namespace

std::string part_file(Rank writer) {
  return fmt::format("part-{}.bin", writer);
}

std::string directory_name(std::uint64_t number, std::uint32_t epoch) {
  return fmt::format("{:06}-epoch-{}", number, epoch);
}

std::optional<std::uint64_t> parse_number_between(std::string_view text, std::string_view before,
                                                  std::string_view after) {
  if (text.size() <= before.size() + after.size() || !text.starts_with(before) || !text.ends_with(after)) return {};
  const char* const end = text.data() + text.size() - after.size();
  std::uint64_t number = 0;
  const std::from_chars_result read = std::from_chars(text.data() + before.size(), end, number);
  return read.ec == std::errc{} && read.ptr == end ? std::optional(number) : std::nullopt;
}

std::optional<SnapshotEntry> parse_snapshot_name(const std::filesystem::path& path) {
  std::string name = path.filename().string();
  const bool is_set_aside = name.ends_with(kSetAsideSuffix);
  if (is_set_aside) name.resize(name.size() - kSetAsideSuffix.size());
  const std::size_t dash = std::min(name.find('-'), name.size());
  const auto number = parse_number_between(name.substr(0, dash), "", "");
  const auto epoch = parse_number_between(name.substr(dash), "-epoch-", "");
  if (!number || !epoch || *number == std::numeric_limits<std::uint64_t>::max()) return {};
  if (name != directory_name(*number, static_cast<std::uint32_t>(*epoch))) return {};
  return SnapshotEntry{path, name, *number, is_set_aside};
}

std::string encode_manifest(const Snapshot& snapshot) {
  RecordEncoder out = begin_with_header(kManifestMagic);
  manifest_fields(out, snapshot);
  return end_with_checksum(out);
}

Snapshot decode_manifest(std::string_view bytes, const std::string& where) {
  RecordDecoder in = verify_header_and_checksum(kManifestMagic, bytes, where);
  Snapshot snapshot;
  manifest_fields(in, snapshot);
  require_end(in, where);
  if (const std::string flaw = find_layout_error(snapshot); !flaw.empty())
    throw Error(ErrorCode::kCorrupt, flaw, where);
  return snapshot;
}

std::string encode_receipt(const StoredPart& part) {
  RecordEncoder out = begin_with_header(kReceiptMagic);
  part_fields(out, part);
  return end_with_checksum(out);
}

StoredPart decode_receipt(std::string_view bytes, const std::string& where) {
  RecordDecoder in = verify_header_and_checksum(kReceiptMagic, bytes, where);
  StoredPart part;
  part_fields(in, part);
  require_end(in, where);
  return part;
}

}  // namespace concerto::snapshots
