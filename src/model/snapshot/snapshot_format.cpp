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

#include "concerto/base/checksum.hpp"
#include "concerto/base/error.hpp"
#include "concerto/base/little_endian.hpp"

namespace concerto::snapshots {
namespace {

constexpr std::string_view kManifestMagic = "concerto-snapshot\n";
constexpr std::string_view kReceiptMagic = "concerto-receipt\n";
constexpr std::uint32_t kSnapshotFormat = 1;
constexpr std::int64_t kLastSecond = 253'402'300'799;  // The last second of the year 9999.

std::string add_header_and_checksum(std::string_view magic, std::string_view body) {
  std::string bytes(magic);
  append_numbers(bytes, kSnapshotFormat);
  bytes += body;
  append_numbers(bytes, checksum(std::as_bytes(std::span(bytes))));
  return bytes;
}

LittleEndianReader verify_header_and_checksum(std::string_view magic, std::string_view text, const std::string& where) {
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
  return in;
}

void require_end(const LittleEndianReader& in, const std::string& where) {
  if (!in.ok() || !in.rest().empty()) throw Error(ErrorCode::kCorrupt, "file contains invalid values", where);
}

void put_text(std::string& out, std::string_view text) {
  append_numbers(out, std::uint64_t{text.size()});
  out += text;
}

std::string take_text(LittleEndianReader& in) {
  return std::string(in.text(in.number<std::uint64_t>()));
}

template <class T>
void put_list(std::string& out, const std::vector<T>& list, void (*put)(std::string&, const T&)) {
  append_numbers(out, std::uint64_t{list.size()});
  for (const T& one : list) put(out, one);
}

/// Reads a list. It reserves no memory for the stored length, which may exceed the elements that are present.
template <class T>
std::vector<T> take_list(LittleEndianReader& in, T (*take)(LittleEndianReader&)) {
  std::vector<T> list;
  for (auto left = in.number<std::uint64_t>(); left > 0 && in.ok(); --left) list.push_back(take(in));
  return list;
}

void put_table(std::string& out, const SnapshotTable& table) {
  put_text(out, table.name);
  append_numbers(out, table.rows, table.width);
}

SnapshotTable take_table(LittleEndianReader& in) {
  SnapshotTable table{take_text(in)};
  in.read(table.rows, table.width);
  return table;
}

void put_block(std::string& out, const StoredBlock& stored) {
  const SnapshotBlock& block = stored.block;
  put_text(out, block.table);
  append_numbers(out, block.rows.begin, block.rows.end, block.term, block.serial, block.clock, stored.width,
                 stored.piece_rows);
  for (const std::uint64_t sum : stored.checksums) append_numbers(out, sum);
}

StoredBlock take_block(LittleEndianReader& in) {
  StoredBlock stored;
  SnapshotBlock& block = stored.block;
  block.table = take_text(in);
  in.read(block.rows.begin, block.rows.end, block.term, block.serial, block.clock, stored.width, stored.piece_rows);
  if (block.rows.begin >= block.rows.end || stored.width == 0 || stored.piece_rows == 0 ||
      std::uint64_t{stored.piece_rows} * stored.width > kMostPieceFloats) {
    in.fail();
  } else {
    stored.checksums = in.array<std::uint64_t>((block.rows.size() - 1) / stored.piece_rows + 1);
  }
  return stored;
}

void put_part(std::string& out, const StoredPart& part) {
  append_numbers(out, part.writer);
  put_list(out, part.blocks, put_block);
}

StoredPart take_part(LittleEndianReader& in) {
  const auto writer = in.number<Rank>();
  return {writer, take_list(in, take_block)};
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
  const SnapshotHead& head = snapshot.head;
  std::string body;
  append_numbers(body, snapshot.run, snapshot.finished, head.epoch, head.ranks);
  for (const std::string* text : {&head.data, &head.config, &head.record}) put_text(body, *text);
  put_list(body, head.tables, put_table);
  put_list(body, snapshot.parts, put_part);
  return add_header_and_checksum(kManifestMagic, body);
}

Snapshot decode_manifest(std::string_view bytes, const std::string& where) {
  LittleEndianReader in = verify_header_and_checksum(kManifestMagic, bytes, where);
  Snapshot snapshot;
  SnapshotHead& head = snapshot.head;
  in.read(snapshot.run, snapshot.finished, head.epoch, head.ranks);
  if (snapshot.finished < 0 || snapshot.finished > kLastSecond) in.fail();
  for (std::string* text : {&head.data, &head.config, &head.record}) *text = take_text(in);
  head.tables = take_list(in, take_table);
  snapshot.parts = take_list(in, take_part);
  require_end(in, where);
  if (const std::string flaw = find_layout_error(snapshot); !flaw.empty())
    throw Error(ErrorCode::kCorrupt, flaw, where);
  return snapshot;
}

std::string encode_receipt(const StoredPart& part) {
  std::string body;
  put_part(body, part);
  return add_header_and_checksum(kReceiptMagic, body);
}

StoredPart decode_receipt(std::string_view bytes, const std::string& where) {
  LittleEndianReader in = verify_header_and_checksum(kReceiptMagic, bytes, where);
  StoredPart part = take_part(in);
  require_end(in, where);
  return part;
}

}  // namespace concerto::snapshots
