// Reading and verifying a prepared directory (see prepared_directory.hpp).
#include "data/prepared/prepared_directory.hpp"

#include <algorithm>
#include <cmath>
#include <mutex>
#include <numeric>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "base/checksum.hpp"
#include "base/codec/record.hpp"
#include "base/system/pages.hpp"
#include "data/pair_sample.hpp"
#include "data/partition.hpp"
#include "data/read_ahead.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/storage/storage.hpp"

namespace concerto {
namespace {

namespace fs = std::filesystem;

constexpr const char* kWrongChecksum = "file is corrupt: its checksum does not match";
constexpr const char* kWrongOffsets = "the offsets do not ascend from 0 to the number of interactions";

[[noreturn]] void corrupt(const std::string& path, std::string message) {
  throw Error(ErrorCode::kCorrupt, std::move(message), path);
}

/// The length is looked at before anything is read, so that no damage of a length reads as another error.
void require_length(const fs::path& path, std::uint64_t bytes, const SharedKey& key) {
  if (!storage::is_file(path)) corrupt(path.string(), "file is missing");
  const StoredInput file(path);
  file.require_like(key);
  if (const std::uint64_t found = file.size(); found != bytes) {
    corrupt(path.string(), fmt::format("file is truncated or corrupt: found {} bytes, expected {}", found, bytes));
  }
}

std::vector<RowIndex> chunks_of(RowIndex rows, std::span<const RowRange> ranges) {
  std::vector<RowIndex> chunks;
  for (const RowRange range : ranges) {
    for (RowIndex begin = range.begin; begin < range.end;) {
      const RowIndex chunk = begin / chunk_rows(rows);
      const RowRange whole = chunk_range(rows, chunk);
      CONCERTO_CHECK(whole.begin == begin && whole.end <= range.end, "prepared entries are read in whole chunks");
      chunks.push_back(chunk);
      begin = whole.end;
    }
  }
  return chunks;
}

/// Calls `visit(chunk, place, count)` from several threads for each chunk of `rows`. If only these chunks are read, its
/// `count` entries begin at `place`.
void for_each_chunk(const RowLengths& lengths, std::span<const RowRange> rows, ThreadPool& pool,
                    const std::function<void(RowIndex, EntryIndex, EntryIndex)>& visit) {
  const std::vector<RowIndex> chunks = chunks_of(lengths.rows, rows);
  std::vector<EntryIndex> places{0};
  for (const RowIndex number : chunks) {
    const RowRange chunk = chunk_range(lengths.rows, number);
    places.push_back(places.back() + lengths.offsets[chunk.end] - lengths.offsets[chunk.begin]);
  }
  pool.parallel_for(chunks.size(), 1, [&](std::size_t k, std::size_t, unsigned) {
    visit(chunks[k], places[k], places[k + 1] - places[k]);
  });
}

/// Whether columns fall only from one row to the next, and are in range. The long loop vectorizes.
bool are_rows_sound(const RowLengths& lengths, RowRange rows, std::span<const RowIndex> columns,
                    RowIndex column_count) {
  std::size_t falls = 0;
  for (std::size_t k = 1; k < columns.size(); ++k) falls += columns[k] < columns[k - 1] ? 1 : 0;
  for (RowIndex row = rows.begin; row < rows.end; ++row) {
    if (lengths.count(row) == 0) continue;
    const EntryIndex end = lengths.offsets[row + 1] - lengths.offsets[rows.begin];
    if (columns[end - 1] >= column_count) return false;
    if (end < columns.size()) falls -= columns[end] < columns[end - 1] ? 1 : 0;
  }
  return falls == 0;
}

}  // namespace

/// Room for all offsets of a matrix, which takes memory only for the pieces that have been read.
class PreparedDirectory::PartialOffsets {
 public:
  PartialOffsets(std::size_t count, std::size_t pieces)
      : all(static_cast<EntryIndex*>(reserve_pages(count * sizeof(EntryIndex))), count), has_piece(pieces) {}
  ~PartialOffsets() { free_pages(all.data(), all.size_bytes()); }
  PartialOffsets(const PartialOffsets&) = delete;
  PartialOffsets& operator=(const PartialOffsets&) = delete;

  std::span<EntryIndex> all;
  std::vector<bool> has_piece;
  std::mutex reading;
};

PreparedDirectory::PreparedDirectory(const fs::path& folder, ThreadPool& pool, prepared::RemoteRangeReader elsewhere)
    : folder_(storage::resolve_contents(folder)), pool_(pool) {
  const std::string where = path(std::string(prepared::kHeaderName));
  const StoredInput header(where);
  const MappedFile file = header.whole();
  header_ = prepared::parse_header(file.bytes(), where);
  digest_ = checksum(file.bytes());
  if (has_file(prepared::kPartsName)) {
    parts_ = {folder_, prepared::decode_parts(map_piece(prepared::kPartsName).bytes(), path(prepared::kPartsName)),
              header.key(), std::move(elsewhere)};
  }
  for (const prepared::FileRecord& one : header_.files) {
    if (parts_.lengths(one.name).empty()) require_length(folder_ / one.name, one.bytes, header.key());
  }
  for (const char* name : {"users.ids", "items.ids"}) ids_.push_back(open_file(name));
}

std::unique_ptr<StoredInput> PreparedDirectory::open_file(const std::string& name) const {
  return parts_.lengths(name).empty() ? std::make_unique<StoredInput>(path(record(name).name)) : nullptr;
}

void PreparedDirectory::read_at(const StoredInput* file, const std::string& name, std::uint64_t offset,
                                std::span<std::byte> bytes) const {
  file != nullptr ? file->read_at(offset, bytes) : parts_.read_at(name, offset, bytes);
}

MappedFile PreparedDirectory::whole_file(const std::string& name) const {
  constexpr std::uint64_t kWorthMapping = std::uint64_t{1} << 20U;
  const std::uint64_t bytes = record(name).bytes;
  if (!parts_.lengths(name).empty() && (parts_.is_encrypted() || bytes <= kWorthMapping))
    return MappedFile::in_memory(bytes, std::bind_front(&prepared::PartFiles::read_at, &parts_, name, 0));
  parts_.assemble(name);
  return StoredInput(path(name)).whole();
}

std::vector<std::uint64_t> PreparedDirectory::piece_lengths(const std::string& name) const {
  std::vector<std::uint64_t> lengths = parts_.lengths(name);
  if (lengths.empty()) lengths.push_back(record(name).bytes);
  if (name == prepared::kMergedName && lengths.size() < record(name).checksums.size()) {
    for (std::uint64_t left : std::exchange(lengths, {})) {
      for (; left > 0; left -= lengths.back()) lengths.push_back(std::min(left, prepared::kMergedPieceBytes));
    }
  }
  if (lengths.size() != record(name).checksums.size() ||
      std::reduce(lengths.begin(), lengths.end()) != record(name).bytes)
    corrupt(path(name), kWrongChecksum);
  return lengths;
}

const prepared::FileRecord& PreparedDirectory::record(const std::string& name) const {
  const auto found = std::ranges::find(header_.files, name, &prepared::FileRecord::name);
  if (found == header_.files.end())
    corrupt(path(std::string(prepared::kHeaderName)), "the header does not list " + name);
  return *found;
}

/// A file that is one piece.
void PreparedDirectory::verify_piece(const std::string& name, std::span<const std::byte> bytes) const {
  const prepared::FileRecord& listed = record(name);
  if (bytes.size() != listed.bytes) corrupt(path(name), "file is truncated or corrupt: its size has changed");
  auto expected = listed.checksums.begin();
  for (const std::uint64_t length : piece_lengths(name)) {
    if (length > bytes.size() || streamed_checksum(bytes.first(length)) != *expected++)
      corrupt(path(name), kWrongChecksum);
    bytes = bytes.subspan(length);
  }
}

MappedFile PreparedDirectory::map_piece(const std::string& name) const {
  MappedFile file = whole_file(name);
  verify_piece(name, file.bytes());
  return file;
}

PreparedDirectory::BlockReader PreparedDirectory::BlockReader::of(std::shared_ptr<const MappedFile> file) {
  const std::uint64_t size = file->bytes().size();
  return {size, [file = std::move(file)](std::uint64_t offset, std::span<std::byte> bytes) {
            std::ranges::copy(file->bytes().subspan(offset, bytes.size()), bytes.begin());
            drop_file_pages(file->bytes());
          }};
}

PreparedDirectory::BlockReader PreparedDirectory::blocks(const std::string& name) const {
  using prepared::kBlockBytes;
  const prepared::FileRecord& listed = record(name);
  if (listed.checksums.size() == 1) return BlockReader::of(std::make_shared<const MappedFile>(map_piece(name)));
  if (listed.checksums.size() != (listed.bytes + kBlockBytes - 1) / kBlockBytes) corrupt(path(name), kWrongChecksum);
  const auto read_at = [listed, where = path(name), file = std::make_shared<const StoredInput>(path(name))](
                           std::uint64_t offset, std::span<std::byte> bytes) {
    constexpr std::uint64_t kBlocksOfRead = 32;
    std::vector<std::byte> buffer;
    while (!bytes.empty()) {
      const std::uint64_t first = offset / kBlockBytes;
      const std::uint64_t skipped = offset % kBlockBytes;
      const std::uint64_t count = std::min(kBlocksOfRead, (skipped + bytes.size() + kBlockBytes - 1) / kBlockBytes);
      buffer.resize(std::min(count * kBlockBytes, listed.bytes - first * kBlockBytes));
      file->read_at(first * kBlockBytes, buffer);
      for (std::uint64_t k = 0; k < count; ++k) {
        const std::span<const std::byte> rest = std::span(buffer).subspan(k * kBlockBytes);
        if (checksum(rest.first(std::min(kBlockBytes, rest.size()))) != listed.checksums[first + k])
          corrupt(where, kWrongChecksum);
      }
      const std::size_t taken = std::min(bytes.size(), buffer.size() - skipped);
      std::ranges::copy(std::span(buffer).subspan(skipped, taken), bytes.begin());
      bytes = bytes.subspan(taken);
      offset += taken;
    }
  };
  return {listed.bytes, read_at};
}

PreparedDirectory::Matrix PreparedDirectory::by_user() const {
  return open_matrix("by_user", Side::kUsers, header_.entries, header_.has_values);
}
PreparedDirectory::Matrix PreparedDirectory::by_item() const {
  return open_matrix("by_item", Side::kItems, header_.entries, header_.has_values);
}
PreparedDirectory::Matrix PreparedDirectory::part(const std::string& name) const {
  if (name == prepared::kTestPart)
    return open_matrix(name, Side::kUsers, header_.test_entries, header_.test_has_values);
  return open_matrix(name, Side::kUsers, record(name + ".columns").bytes / sizeof(RowIndex),
                     has_file(name + ".values"));
}

bool PreparedDirectory::has_file(const std::string& name) const {
  return std::ranges::count(header_.files, name, &prepared::FileRecord::name) > 0;
}

PreparedDirectory::Matrix PreparedDirectory::open_matrix(const std::string& name, Side side, EntryIndex entries,
                                                         bool has_values) const {
  const std::string offsets = name + ".offsets";
  const RowIndex rows = side == Side::kUsers ? header_.users : header_.items;
  Matrix matrix;
  matrix.name = name;
  matrix.column_count = side == Side::kUsers ? header_.items : header_.users;
  matrix.has_values = has_values;
  const std::size_t count = std::size_t{rows} + 1;
  if (const std::uint64_t bytes = record(offsets).bytes; bytes != count * sizeof(EntryIndex))
    corrupt(path(offsets), fmt::format("file has {} bytes, but should contain {} offsets", bytes, count));
  if (const std::size_t pieces = parts_.lengths(offsets).size(); pieces > 0) {
    matrix.partial = std::make_shared<PartialOffsets>(count, pieces);
    matrix.partial->all.back() = entries;
    matrix.lengths = {rows, matrix.partial->all};
  } else {
    matrix.offsets = map_piece(offsets);
    matrix.lengths = {rows, {reinterpret_cast<const EntryIndex*>(matrix.offsets.bytes().data()), count}};
    if (matrix.lengths.offsets.front() != 0 || matrix.lengths.offsets.back() != entries ||
        !std::ranges::is_sorted(matrix.lengths.offsets)) {
      corrupt(path(offsets), kWrongOffsets);
    }
  }
  require_pieces(matrix.lengths, name + ".columns", sizeof(RowIndex));
  if (has_values) require_pieces(matrix.lengths, name + ".values", sizeof(float));
  matrix.columns = open_file(name + ".columns");
  if (has_values) matrix.values = open_file(name + ".values");
  return matrix;
}

void PreparedDirectory::fetch_offsets(const Matrix& matrix, std::span<const RowRange> rows) const {
  if (!matrix.partial) return;
  PartialOffsets& offsets = *matrix.partial;
  const std::scoped_lock lock(offsets.reading);
  const std::string name = matrix.name + ".offsets";
  const std::vector<std::uint64_t> lengths = piece_lengths(name);
  for (std::uint64_t piece = 0, end = 0; piece < lengths.size(); ++piece) {
    const std::uint64_t first = std::exchange(end, end + lengths[piece] / sizeof(EntryIndex));
    const auto is_in_piece = [&](RowRange range) { return range.begin < end && range.end >= first; };
    if (offsets.has_piece[piece] || std::ranges::none_of(rows, is_in_piece)) continue;
    std::vector<EntryIndex> read(end - first);
    parts_.read_at(name, first * sizeof(EntryIndex), std::as_writable_bytes(std::span(read)));
    if (checksum(std::as_bytes(std::span(read))) != record(name).checksums[piece]) corrupt(path(name), kWrongChecksum);
    if (end == offsets.all.size() && !read.empty()) read.pop_back();  // Other threads may be reading the total.
    std::ranges::copy(read, offsets.all.subspan(first).begin());
    offsets.has_piece[piece] = true;
  }
  for (const RowRange range : rows) {
    const std::span<const EntryIndex> own = offsets.all.subspan(range.begin, range.size() + std::size_t{1});
    if (!std::ranges::is_sorted(own) || own.back() > matrix.lengths.entries()) corrupt(path(name), kWrongOffsets);
  }
}

RowIndex PreparedDirectory::rows_with_entries(const Matrix& matrix) const {
  for (const auto& [name, rows] : parts().used_rows) {
    if (name == matrix.name + ".offsets") return static_cast<RowIndex>(rows);
  }
  return matrix.lengths.rows_with_entries();
}

/// As many bytes as entries need, and a checksum a chunk.
void PreparedDirectory::require_pieces(const RowLengths& lengths, const std::string& name,
                                       std::size_t bytes_per_entry) const {
  const prepared::FileRecord& listed = record(name);
  const EntryIndex entries = lengths.entries();
  if (listed.bytes / bytes_per_entry != entries || listed.bytes % bytes_per_entry != 0) {
    corrupt(path(name), fmt::format("file has {} bytes, but should contain {} values of {} bytes", listed.bytes,
                                    entries, bytes_per_entry));
  }
  if (listed.checksums.size() != chunk_count(lengths.rows)) {
    corrupt(path(std::string(prepared::kHeaderName)),
            fmt::format("the header lists {} chunks for {}, which has {}", listed.checksums.size(), name,
                        chunk_count(lengths.rows)));
  }
}

void PreparedDirectory::verify_checksum(const std::string& name, RowIndex rows, RowIndex chunk,
                                        std::span<const std::byte> bytes) const {
  if (checksum(bytes) == record(name).checksums[chunk]) return;
  const RowRange range = chunk_range(rows, chunk);
  corrupt(path(name),
          fmt::format("file is corrupt: the checksum of rows {} to {} does not match", range.begin, range.end));
}

/// Checks what the rows of a chunk promise. `columns` and `values` are the chunk's.
void PreparedDirectory::verify_rows(const Matrix& matrix, RowIndex chunk, std::span<const RowIndex> columns,
                                    std::span<const float> values) const {
  const RowRange rows = chunk_range(matrix.lengths.rows, chunk);
  const EntryIndex first = matrix.lengths.offsets[rows.begin];
  const bool is_sound = are_rows_sound(matrix.lengths, rows, columns, matrix.column_count);
  for (RowIndex row = rows.begin; !is_sound && row < rows.end; ++row) {
    const std::span<const RowIndex> own =
        columns.subspan(matrix.lengths.offsets[row] - first, matrix.lengths.count(row));
    if (!own.empty() && (!std::ranges::is_sorted(own) || own.back() >= matrix.column_count)) {
      corrupt(path(matrix.name + ".columns"),
              fmt::format("column indices are unsorted or out of range in row {}", row));
    }
  }
  unsigned not_finite = 0;
  for (const float value : values) not_finite |= std::isfinite(value) ? 0U : 1U;
  if (not_finite != 0) {
    corrupt(path(matrix.name + ".values"), fmt::format("a value is not finite in rows {} to {}", rows.begin, rows.end));
  }
}

/// Reads whole chunks of a file that has a number for each entry.
template <class T>
std::vector<T> PreparedDirectory::numbers(const RowLengths& lengths, const std::string& name, const StoredInput* file,
                                          std::span<const RowRange> rows) const {
  require_pieces(lengths, name, sizeof(T));
  EntryIndex entries = 0;
  for (const RowRange range : rows) entries += lengths.offsets[range.end] - lengths.offsets[range.begin];
  std::vector<T> all(entries);
  for_each_chunk(lengths, rows, pool_, [&](RowIndex chunk, EntryIndex place, EntryIndex count) {
    const std::span<std::byte> bytes = std::as_writable_bytes(std::span(all).subspan(place, count));
    read_at(file, name, lengths.offsets[chunk_range(lengths.rows, chunk).begin] * sizeof(T), bytes);
    verify_checksum(name, lengths.rows, chunk, bytes);
  });
  return all;
}

CompressedMatrix PreparedDirectory::local_rows(const Matrix& matrix, std::span<const RowRange> rows,
                                               bool with_values) const {
  fetch_offsets(matrix, rows);
  CompressedMatrix kept{0, matrix.column_count, local_offsets(matrix.lengths, rows), {}, {}};
  kept.rows = static_cast<RowIndex>(kept.offsets.size() - 1);
  kept.columns = numbers<RowIndex>(matrix.lengths, matrix.name + ".columns", matrix.columns.get(), rows);
  if (with_values && matrix.has_values)
    kept.values = numbers<float>(matrix.lengths, matrix.name + ".values", matrix.values.get(), rows);
  const CompressedRows all = kept.view();
  for_each_chunk(matrix.lengths, rows, pool_, [&](RowIndex chunk, EntryIndex place, EntryIndex count) {
    verify_rows(matrix, chunk, all.columns.subspan(place, count),
                all.values.empty() ? all.values : all.values.subspan(place, count));
  });
  return kept;
}

CompressedRows PreparedDirectory::map(const Matrix& matrix, bool is_streamed, std::vector<MappedFile>& mappings) const {
  const EntryIndex entries = matrix.lengths.entries();
  const auto mapped = [&](const StoredInput* input, const std::string& name) {
    const std::span<const std::byte> bytes =
        mappings.emplace_back(input != nullptr ? input->whole() : whole_file(name)).bytes();
    if (bytes.size() != entries * 4) corrupt(path(name), "file is truncated or corrupt: its size has changed");
    return bytes.data();
  };
  const std::string of_columns = matrix.name + ".columns";
  const std::string of_values = matrix.name + ".values";
  CompressedRows all{matrix.lengths.rows, matrix.column_count, matrix.lengths.offsets, {}, {}};
  all.columns = {reinterpret_cast<const RowIndex*>(mapped(matrix.columns.get(), of_columns)), entries};
  if (matrix.has_values) all.values = {reinterpret_cast<const float*>(mapped(matrix.values.get(), of_values)), entries};
  const auto verify = [&](RowRange rows) {
    for_each_chunk(all, std::span(&rows, 1), pool_, [&](RowIndex chunk, EntryIndex place, EntryIndex count) {
      const auto columns = all.columns.subspan(all.offsets[rows.begin] + place, count);
      const auto values = all.values.empty() ? all.values : all.values.subspan(all.offsets[rows.begin] + place, count);
      verify_checksum(of_columns, all.rows, chunk, std::as_bytes(columns));
      if (!values.empty()) verify_checksum(of_values, all.rows, chunk, std::as_bytes(values));
      verify_rows(matrix, chunk, columns, values);
    });
  };
  is_streamed ? stream_rows(all, verify) : verify({0, all.rows});
  return all;
}

std::vector<std::int64_t> PreparedDirectory::times(const RowLengths& by_user, std::span<const RowRange> rows,
                                                   const std::string& matrix) const {
  return numbers<std::int64_t>(by_user, matrix + ".times", open_file(matrix + ".times").get(), rows);
}

std::vector<std::uint32_t> PreparedDirectory::places(const RowLengths& by_user, std::span<const RowRange> rows) const {
  return numbers<std::uint32_t>(by_user, "by_user.places", open_file("by_user.places").get(), rows);
}

PreparedDirectory::UnknownEntries PreparedDirectory::unknown_of(const std::string& part) const {
  const std::string name = part + ".unknown";
  MappedFile file = map_piece(name);
  const std::uint64_t count =
      part == prepared::kTestPart ? header_.test_unknown : file.bytes().size() / sizeof(UnknownEntry);
  if (file.bytes().size() / sizeof(UnknownEntry) != count || file.bytes().size() % sizeof(UnknownEntry) != 0) {
    corrupt(path(name),
            fmt::format("file has {} bytes, but should contain {} interactions", file.bytes().size(), count));
  }
  const std::span entries(reinterpret_cast<const UnknownEntry*>(file.bytes().data()), count);
  for (const UnknownEntry& entry : entries) {
    const bool is_sound = (entry.user == kNoRow || entry.user < header_.users) &&
                          (entry.item == kNoRow || entry.item < header_.items) &&
                          (entry.user == kNoRow || entry.item == kNoRow) && std::isfinite(entry.value);
    if (!is_sound) corrupt(path(name), "an interaction is out of range");
  }
  return {std::move(file), entries};
}

IdMap PreparedDirectory::ids(Side side) const {
  const std::string name = side == Side::kUsers ? "users.ids" : "items.ids";
  const RowIndex rows = side == Side::kUsers ? header_.users : header_.items;
  const std::unique_ptr<StoredInput>& file = ids_[side == Side::kUsers ? 0 : 1];
  MappedFile image = file ? IdMap::image_in(*file, true) : whole_file(name);
  verify_piece(name, image.bytes());
  IdMap map = IdMap::of_image(std::move(image), path(name));
  if (map.size() != rows) corrupt(path(name), fmt::format("file contains {} ids, expected {}", map.size(), rows));
  return map;
}

std::vector<NamedEntry> PreparedDirectory::named_unknown_of(const std::string& part,
                                                            const std::function<bool(RowIndex)>& is_wanted) const {
  const std::string name = part + ".names";
  if (!has_file(name)) return {};
  const MappedFile file = map_piece(name);
  RecordDecoder ids(file.bytes());
  std::vector<NamedEntry> entries;
  const UnknownEntries all = unknown_of(part);
  NamedEntry entry{};
  for (const UnknownEntry& unknown : all.entries) {
    ids(entry.user, entry.item);
    entry.value = unknown.value;
    if (!is_wanted || is_wanted(unknown.user)) entries.push_back(entry);
  }
  ids.require_whole(path(name));
  return entries;
}

PairSample PreparedDirectory::pairs() const {
  if (!has_file(prepared::kPairsName)) return {};
  const MappedFile file = map_piece(prepared::kPairsName);
  PairSample sample{LittleEndianReader(file.bytes()).array<std::uint64_t>(file.bytes().size() / sizeof(std::uint64_t))};
  return sample_of_all(std::span(&sample, 1));
}

void PreparedDirectory::for_each_merged(const RowLengths& by_user, std::span<const RowRange> rows,
                                        const std::function<void(const MergedEntry&)>& visit) const {
  const std::string name = prepared::kMergedName;
  if (!has_file(name)) return;
  const std::vector<std::uint64_t> lengths = piece_lengths(name);
  std::vector<std::uint64_t> starts(lengths.size());
  std::exclusive_scan(lengths.begin(), lengths.end(), starts.begin(), std::uint64_t{0});
  const std::unique_ptr<StoredInput> file = open_file(name);
  const auto read = [&](std::size_t piece) {
    std::vector<std::byte> bytes(lengths[piece]);
    read_at(file.get(), name, starts[piece], bytes);
    if (checksum(bytes) != record(name).checksums[piece]) corrupt(path(name), kWrongChecksum);
    std::vector<MergedEntry> entries;
    for (LittleEndianReader in(bytes); in.ok() && !in.rest().empty();) {
      MergedEntry& one = entries.emplace_back();
      in.read(one.time, one.entry, one.value);
      if (!in.ok()) entries.clear();
    }
    if (entries.empty() || !std::ranges::is_sorted(entries, {}, &MergedEntry::entry))
      corrupt(path(name), "the interactions are incomplete or unsorted");
    return entries;
  };
  std::size_t piece = 0;
  EntryIndex before = 0;
  for (const RowRange range : rows) {
    const EntryIndex begin = by_user.offsets[range.begin];
    const EntryIndex end = by_user.offsets[range.end];
    // The search doubles its steps, because the next range is often near.
    for (std::size_t step = 1; step > 0;) {
      const bool is_earlier = piece + step < lengths.size() && read(piece + step).front().entry < begin;
      piece += is_earlier ? step : 0;
      step = is_earlier ? 2 * step : step / 2;
    }
    for (;; ++piece) {
      const std::vector<MergedEntry> entries = read(piece);
      for (const MergedEntry& one : entries) {
        if (one.entry >= begin && one.entry < end) visit({one.time, before + one.entry - begin, one.value});
      }
      if (entries.back().entry >= end || piece + 1 == lengths.size()) break;
    }
    before += end - begin;
  }
}

std::uint64_t PreparedDirectory::digest_of(const std::string& name, bool with_offsets) const {
  ChecksumStream all;
  for (const std::string ending : {".offsets", ".columns", ".values", ".ids"}) {
    if (has_file(name + ending) && (with_offsets || ending != ".offsets"))
      all.update(std::as_bytes(std::span(record(name + ending).checksums)));
  }
  return all.digest();
}

std::uint64_t prepared::digest_of(const CompressedRows& matrix, bool with_offsets) {
  std::vector<std::uint64_t> sums;
  if (with_offsets) sums.push_back(checksum(std::as_bytes(matrix.offsets)));
  const auto add_chunks = [&](auto numbers) {
    for (RowIndex chunk = 0; chunk < chunk_count(matrix.rows); ++chunk) {
      const RowRange rows = chunk_range(matrix.rows, chunk);
      sums.push_back(
          checksum(std::as_bytes(numbers.first(matrix.offsets[rows.end]).subspan(matrix.offsets[rows.begin]))));
    }
  };
  add_chunks(matrix.columns);
  if (!matrix.values.empty()) add_chunks(matrix.values);
  return checksum(std::as_bytes(std::span(sums)));
}

}  // namespace concerto
