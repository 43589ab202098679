// A file is a header and records, little-endian:
//   header  "CNCVLOG1", then u32: rank, ranks, length of a factor vector, has biases, users, items; i64: its beginning
//   record  i64: time; u32: table, first row, rows, 0; then the rows' floats
// Times are microseconds of the system's clock.
#include "model/version_log.hpp"

#include <algorithm>
#include <chrono>
#include <cstring>
#include <utility>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/codec/little_endian.hpp"
#include "io/storage/storage.hpp"

namespace concerto {
namespace {

constexpr std::uint64_t kMagic = 0x31474f4c56434e43;  // "CNCVLOG1"
constexpr std::size_t kHeaderBytes = 40;
constexpr std::size_t kRecordHeaderBytes = 24;
constexpr std::uint32_t kUnused = 0;

/// What stands behind the magic number.
struct Header {
  std::uint32_t rank = 0;
  std::uint32_t ranks = 0;
  std::uint32_t factors = 0;
  std::uint32_t has_biases = 0;
  std::uint32_t users = 0;
  std::uint32_t items = 0;
  std::int64_t begin = 0;
};

std::int64_t now() {
  return std::chrono::duration_cast<std::chrono::microseconds>(std::chrono::system_clock::now().time_since_epoch())
      .count();
}

std::filesystem::path file_of(const std::filesystem::path& folder, Rank rank, Incarnation joined_as = 0) {
  if (joined_as != 0) return folder / fmt::format("joined-{}-{}.versions", rank, joined_as);
  return folder / fmt::format("rank-{}.versions", rank);
}

/// Those of lives that joined the run.
std::vector<std::filesystem::path> files_of_newcomers(const std::filesystem::path& folder) {
  std::vector<std::filesystem::path> files;
  std::error_code unreadable;  // opening the others' files says so
  for (const auto& entry : std::filesystem::directory_iterator(folder, unreadable)) {
    const std::string name = entry.path().filename().string();
    if (name.starts_with("joined-") && name.ends_with(".versions")) files.push_back(entry.path());
  }
  std::ranges::sort(files);
  return files;
}

std::size_t floats_of(const TableShape& shape) {
  return shape.rank + (shape.biases ? 1 : 0);
}

/// The folder is there when the file is to be opened.
const std::filesystem::path& made(const std::filesystem::path& folder) {
  storage::require_local(folder, "the factor log cannot be kept", "set output.factor_log to a local directory");
  std::error_code error;
  std::filesystem::create_directories(folder, error);
  if (error) throw Error(ErrorCode::kIo, "cannot create the directory: " + error.message(), folder.string());
  return folder;
}

/// `rank` is kNoRank for a worker that joined. `of_rank_0` is null when that file is read.
Header read_header(const MappedFile& file, const std::filesystem::path& path, Rank rank, const Header* of_rank_0) {
  LittleEndianReader in(file.bytes());
  std::uint64_t magic = 0;
  Header header;
  in.read(magic, header.rank, header.ranks, header.factors, header.has_biases, header.users, header.items,
          header.begin);
  if (rank == kNoRank) {
    if (!in.ok() || magic != kMagic)
      throw Error(ErrorCode::kCorrupt, "file is not a worker's version log", path.string());
  } else if (!in.ok() || magic != kMagic || header.rank != rank || header.ranks <= rank) {
    throw Error(ErrorCode::kCorrupt, fmt::format("file is not the version log of rank {}", rank), path.string());
  }
  const Header& first = of_rank_0 != nullptr ? *of_rank_0 : header;
  const bool is_alike = header.ranks == first.ranks && header.factors == first.factors &&
                        header.has_biases == first.has_biases && header.users == first.users &&
                        header.items == first.items;
  if (!is_alike)
    throw Error(ErrorCode::kCorrupt, "file is from a different run than the version log of rank 0", path.string());
  return header;
}

}  // namespace

VersionLog::VersionLog(const std::filesystem::path& folder, Rank rank, Rank ranks, const TableShape& users,
                       const TableShape& items, Incarnation joined_as)
    : rank_(rank), ranks_(ranks), shapes_{users, items}, file_(file_of(made(folder), rank, joined_as)) {
  static_assert(static_cast<int>(Side::kUsers) == 0, "shapes are by Side");
  if (rank != 0 || joined_as != 0) return;
  for (const auto& older : files_of_newcomers(folder)) {
    std::error_code error;
    std::filesystem::remove(older, error);
    if (error)
      throw Error(ErrorCode::kIo, "cannot remove the file of an earlier run: " + error.message(), older.string());
  }
}

void VersionLog::begin() {
  if (std::exchange(has_begun_, true)) return;
  const TableShape& users = shapes_.front();
  file_.write(little_endian(kMagic, rank_, ranks_, users.rank, std::uint32_t{users.biases}, users.rows,
                            shapes_.back().rows, now()));
}

void VersionLog::add(Side side, RowRange rows, std::span<const std::byte> rows_as_packed, std::size_t floats) {
  begin();
  const std::size_t kept = floats_of(shapes_[static_cast<std::size_t>(side)]) * sizeof(float);
  std::vector<std::byte> record;
  record.reserve(kRecordHeaderBytes + rows.size() * kept);
  append_numbers(record, now(), static_cast<std::uint32_t>(side), rows.begin, rows.size(), kUnused);
  for (std::size_t r = 0; r < rows.size(); ++r) {
    append_array(record, rows_as_packed.subspan(r * floats * sizeof(float), kept));
  }
  file_.write(record);
}

void VersionLog::add(Side side, RowRange rows, const FactorTable& table) {
  const std::size_t floats = floats_of(table.shape());
  std::vector<float> packed;
  packed.reserve(rows.size() * floats);
  for (RowIndex r = rows.begin; r < rows.end; ++r) {
    const auto row = table.row(r);
    packed.insert(packed.end(), row.begin(), row.end());
    if (table.shape().biases) packed.push_back(table.biases()[r]);
  }
  add(side, rows, std::as_bytes(std::span(packed)), floats);
}

void VersionLog::finish() {
  begin();  // writes are not buffered
}

void VersionHistory::read_records(const MappedFile& file, const std::filesystem::path& path) {
  LittleEndianReader in(file.bytes().subspan(kHeaderBytes));
  while (!in.rest().empty()) {
    std::int64_t time = 0;
    std::uint32_t table = 0;
    RowIndex first = 0;
    RowIndex rows = 0;
    std::uint32_t unused = 0;
    in.read(time, table, first, rows, unused);
    const std::uint64_t end = std::uint64_t{first} + rows;
    if (table >= tables_.size() || end > tables_[table].rows()) {
      throw Error(ErrorCode::kCorrupt,
                  fmt::format("the version log contains rows outside its factor matrices, at byte {}",
                              file.bytes().size() - in.rest().size()),
                  path.string());
    }
    const auto floats = in.bytes(rows * floats_of(tables_[table].shape()) * sizeof(float));
    if (!in.ok()) break;  // the run was ended while it was written
    records_.push_back({time, static_cast<Side>(table), {first, static_cast<RowIndex>(end)}, floats.data()});
  }
}

VersionHistory::VersionHistory(const std::filesystem::path& folder) {
  const Header first = read_header(files_.emplace_back(file_of(folder, 0)), file_of(folder, 0), 0, nullptr);
  std::int64_t begin = first.begin;
  const bool has_biases = first.has_biases != 0;
  tables_ = {FactorTable({first.users, first.factors, has_biases}),
             FactorTable({first.items, first.factors, has_biases})};
  for (Rank r = 0; r < first.ranks; ++r) {
    const auto path = file_of(folder, r);
    if (r > 0) begin = std::max(begin, read_header(files_.emplace_back(path), path, r, &first).begin);
    read_records(files_.back(), path);
  }
  for (const auto& path : files_of_newcomers(folder)) {
    std::error_code unreadable;
    if (std::filesystem::is_empty(path, unreadable)) continue;  // it was lost before it had made anything
    read_header(files_.emplace_back(path), path, kNoRank, &first);
    read_records(files_.back(), path);
  }
  std::ranges::stable_sort(records_, {}, &Record::time);
  for (const Record& record : records_) {
    times_.push_back(std::max(0.0, 1e-6 * static_cast<double>(record.time - begin)));
  }
}

void VersionHistory::advance(double seconds) {
  for (; next_ < records_.size() && times_[next_] <= seconds; ++next_) {
    const Record& record = records_[next_];
    FactorTable& table = tables_[static_cast<std::size_t>(record.side)];
    const std::byte* from = record.floats;
    const auto take = [&from](float* to, std::size_t count) {
      std::memcpy(to, from, count * sizeof(float));
      from += count * sizeof(float);
    };
    for (RowIndex r = record.rows.begin; r < record.rows.end; ++r) {
      take(table.row(r).data(), table.rank());
      if (table.shape().biases) take(&table.biases()[r], 1);
    }
  }
}

}  // namespace concerto
