// Reading a snapshot: its manifest, then its pieces on all threads, each checked while it is in the processor's cache.
#include <algorithm>
#include <chrono>
#include <optional>
#include <span>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/check.hpp"
#include "concerto/base/checksum.hpp"
#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"
#include "concerto/model/snapshot.hpp"

#include "snapshot_format.hpp"

namespace concerto {
namespace snapshots {
namespace {

/// What one checksum is of.
struct Piece {
  Rank writer = 0;
  std::uint64_t offset = 0;
  const StoredBlock* stored = nullptr;
  RowRange rows;
  std::uint64_t sum = 0;
  const SnapshotTarget* target = nullptr;  ///< null: it is only verified
};

/// In the order in which they lie on the disk.
std::vector<Piece> pieces_of(const Snapshot& snapshot, std::span<const SnapshotTarget> targets) {
  std::vector<Piece> pieces;
  for (const StoredPart& part : snapshot.parts) {
    std::uint64_t offset = 0;
    for (const StoredBlock& stored : part.blocks) {
      const auto target = std::ranges::find_if(
          targets, [&](const SnapshotTarget& one) { return one.table.name == stored.block.table; });
      RowIndex row = stored.block.rows.begin;
      for (const std::uint64_t sum : stored.checksums) {
        const RowRange rows{row, row + std::min(stored.piece_rows, stored.block.rows.end - row)};
        pieces.push_back({part.writer, offset, &stored, rows, sum, target == targets.end() ? nullptr : &*target});
        offset += std::uint64_t{rows.size()} * stored.width * sizeof(float);
        row = rows.end;
      }
    }
  }
  return pieces;
}

/// One thread's. It has one file open at a time: there may be more parts than a process has descriptors.
class PieceReader {
 public:
  void read(const std::filesystem::path& directory, const Piece& piece) {
    if (!file_ || writer_ != piece.writer) file_.emplace(directory / part_file(piece.writer));
    writer_ = piece.writer;
    const std::size_t width = piece.stored->width;
    const std::size_t floats = piece.rows.size() * width;
    const SnapshotTarget* const target = piece.target;
    const bool is_straight = target != nullptr && target->stride == width;
    if (!is_straight && buffer_.size() < floats) buffer_.resize(floats);
    const std::span values(is_straight ? target->data + piece.rows.begin * width : buffer_.data(), floats);
    file_->read_at(piece.offset, std::as_writable_bytes(values));
    if (checksum(std::as_bytes(values)) != piece.sum) {
      throw Error(ErrorCode::kCorrupt,
                  fmt::format("rows {} to {} of {} do not match their checksum", piece.rows.begin, piece.rows.end - 1,
                              piece.stored->block.table),
                  (directory / part_file(piece.writer)).string());
    }
    if (is_straight || target == nullptr) return;
    for (std::size_t row = 0; row < piece.rows.size(); ++row) {
      std::copy_n(&values[row * width], width, target->data + (piece.rows.begin + row) * target->stride);
    }
  }

 private:
  std::optional<InputFile> file_;
  Rank writer_ = 0;
  std::vector<float> buffer_;
};

/// False, and a warning, where `read` finds the snapshot damaged or unreadable.
template <class Read>
bool can_be_read(const SnapshotEntry& entry, const Log& log, const Read& read) {
  try {
    read();
    return true;
  } catch (const Error& error) {
    if (error.code() != ErrorCode::kCorrupt && error.code() != ErrorCode::kIo) throw;
    log.warn(fmt::format("snapshot {} is damaged, looking for the one before: {}", entry.name, error.what()));
    return false;
  }
}

}  // namespace
}  // namespace snapshots

std::uint64_t StoredPart::bytes() const noexcept {
  std::uint64_t floats = 0;
  for (const StoredBlock& stored : blocks) floats += std::uint64_t{stored.block.rows.size()} * stored.width;
  return floats * sizeof(float);
}

std::uint64_t Snapshot::bytes() const noexcept {
  std::uint64_t sum = 0;
  for (const StoredPart& part : parts) sum += part.bytes();
  return sum;
}

Snapshot read_snapshot(const std::filesystem::path& path) {
  const std::filesystem::path manifest = path / snapshots::kManifestFile;
  Snapshot snapshot = snapshots::decode_manifest(read_file(manifest), manifest.string());
  snapshot.path = path;
  for (const StoredPart& part : snapshot.parts) {
    const std::filesystem::path file = path / snapshots::part_file(part.writer);
    if (const std::uint64_t size = InputFile(file).size(); size != part.bytes()) {
      throw Error(ErrorCode::kCorrupt, fmt::format("has {} bytes instead of {}", size, part.bytes()), file.string());
    }
  }
  return snapshot;
}

void load_snapshot(const Snapshot& snapshot, std::span<const SnapshotTarget> targets, ThreadPool& pool) {
  constexpr std::size_t kPiecesInARow = 64;  // the system reads ahead of a thread that goes on where it was
  for (const SnapshotTarget& target : targets) {
    const SnapshotTable& table = target.table;
    CONCERTO_CHECK(target.stride >= table.width, "the rows of a snapshot's target overlap");
    if (std::ranges::find(snapshot.head.tables, table) == snapshot.head.tables.end()) {
      throw Error(ErrorCode::kBadInput,
                  fmt::format("has no table {} of {} rows of {} values: it is of other data or settings", table.name,
                              table.rows, table.width),
                  snapshot.path.string());
    }
  }
  const std::vector<snapshots::Piece> pieces = snapshots::pieces_of(snapshot, targets);
  std::vector<snapshots::PieceReader> readers(pool.size());
  pool.parallel_for(pieces.size(), kPiecesInARow, [&](std::size_t begin, std::size_t end, unsigned worker) {
    for (std::size_t piece = begin; piece < end; ++piece) readers[worker].read(snapshot.path, pieces[piece]);
  });
}

std::optional<Snapshot> restore_snapshot(const std::filesystem::path& folder, const SnapshotTargets& targets_of,
                                         ThreadPool& pool, const Log& log) {
  const std::vector<SnapshotEntry> entries = list_snapshots(folder);
  if (entries.empty()) return std::nullopt;
  for (const SnapshotEntry& entry : entries) {
    if (entry.is_set_aside) continue;
    Snapshot snapshot;
    if (!snapshots::can_be_read(entry, log, [&] { snapshot = read_snapshot(entry.path); })) continue;
    const std::vector<SnapshotTarget> targets = targets_of(snapshot);
    const auto begin = std::chrono::steady_clock::now();
    if (!snapshots::can_be_read(entry, log, [&] { load_snapshot(snapshot, targets, pool); })) continue;
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - begin;
    log.info(fmt::format("read snapshot {}: {:.1f} MB in {:.3f} s", entry.name,
                         static_cast<double>(snapshot.bytes()) / 1e6, took.count()));
    return snapshot;
  }
  throw Error(ErrorCode::kCorrupt,
              std::ranges::any_of(entries, &SnapshotEntry::is_set_aside)
                  ? "every snapshot is damaged or set aside; `concerto snapshot rollback` takes one back"
                  : "every snapshot is damaged; remove the folder to begin anew",
              folder.string());
}

}  // namespace concerto
