// Reads a checkpoint: first its manifest, and then its data in parallel. The data is read in pieces with one checksum
// each, and each piece is copied right after it is verified, while it is still in the CPU cache.
#include <algorithm>
#include <chrono>
#include <cstring>
#include <exception>
#include <functional>
#include <optional>
#include <span>
#include <vector>

#include <fmt/format.h>

#include "concerto/base/error.hpp"

#include "base/check.hpp"
#include "base/checksum.hpp"
#include "data/partition.hpp"
#include "io/encryption/stored_file.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/uncached_file.hpp"
#include "model/snapshot/snapshot.hpp"
#include "model/snapshot/snapshot_format.hpp"

namespace concerto {
namespace snapshots {
namespace {

/// A range of rows that one checksum covers.
struct ChecksummedRows {
  Rank writer = 0;
  std::uint64_t offset = 0;
  const StoredBlock* stored = nullptr;
  RowRange rows;
  std::uint64_t sum = 0;
  const SnapshotTarget* target = nullptr;  ///< Null if the piece is only verified.
  std::vector<RowRange> wanted{};          ///< The rows to copy to the target.
  [[nodiscard]] std::uint64_t end() const { return offset + sizeof(float) * rows.size() * stored->width; }
};

/// Returns the checkpoint's pieces in file order. With `only`, returns just the pieces that have a target and contain
/// some of these rows.
std::vector<ChecksummedRows> list_checksummed_rows(const Snapshot& snapshot, std::span<const SnapshotTarget> targets,
                                                   std::optional<std::span<const RowRange>> only) {
  std::vector<ChecksummedRows> pieces;
  for (const StoredPart& part : snapshot.parts) {
    std::uint64_t offset = 0;
    for (const StoredBlock& stored : part.blocks) {
      const auto target = std::ranges::find_if(
          targets, [&](const SnapshotTarget& one) { return one.table.name == stored.block.table; });
      RowIndex row = stored.block.rows.begin;
      for (const std::uint64_t sum : stored.checksums) {
        const RowRange rows{row, row + std::min(stored.piece_rows, stored.block.rows.end - row)};
        ChecksummedRows piece{part.writer, offset, &stored, rows, sum, target == targets.end() ? nullptr : &*target};
        if (piece.target != nullptr) piece.wanted = only ? rows_within(*only, rows) : std::vector{rows};
        offset = piece.end();
        row = rows.end;
        if (!only || !piece.wanted.empty()) pieces.push_back(std::move(piece));
      }
    }
  }
  return pieces;
}

/// Groups consecutive pieces of a file into transfers, each of which is read with one request.
std::vector<std::span<const ChecksummedRows>> group_into_reads(std::span<const ChecksummedRows> pieces) {
  static_assert(kMostPieceFloats * sizeof(float) <= UncachedFile::kTransferBytes);
  std::vector<std::span<const ChecksummedRows>> transfers;
  while (!pieces.empty()) {
    const auto end = std::ranges::find_if(pieces, [&first = pieces.front()](const ChecksummedRows& piece) {
      return piece.writer != first.writer || piece.end() - first.offset > UncachedFile::kTransferBytes;
    });
    pieces = pieces.subspan(transfers.emplace_back(pieces.begin(), end).size());
  }
  return transfers;
}

void verify_and_copy_rows(const ChecksummedRows& piece, std::span<const std::byte> bytes,
                          const std::filesystem::path& file) {
  if (checksum(bytes) != piece.sum) {
    throw Error(ErrorCode::kCorrupt,
                fmt::format("rows {} to {} of {} do not match their checksum", piece.rows.begin, piece.rows.end - 1,
                            piece.stored->block.table),
                file.string());
  }
  const std::size_t row_bytes = piece.stored->width * sizeof(float);
  for (const RowRange rows : piece.wanted) {
    const std::size_t stride = piece.target->stride;
    const std::size_t together = stride == piece.stored->width ? rows.size() : 1;
    for (std::size_t row = rows.begin; row < rows.end; row += together) {
      std::memcpy(piece.target->data + row * stride, &bytes[(row - piece.rows.begin) * row_bytes],
                  together * row_bytes);
    }
  }
}

/// Reads pieces for one thread. It keeps only one part open at a time, because there may be more parts than available
/// file descriptors.
class PieceReader {
 public:
  void read(const std::filesystem::path& directory, std::span<const ChecksummedRows> transfer) {
    const ChecksummedRows& first = transfer.front();
    const std::filesystem::path path = directory / part_file(first.writer);
    if (!file_ || writer_ != first.writer) {
      stored_.emplace(path);
      file_.emplace(path, UncachedFile::Open::kRead);
    }
    writer_ = first.writer;
    const std::span<const std::byte> bytes = content_at(first.offset, transfer.back().end() - first.offset);
    for (const ChecksummedRows& piece : transfer) {
      verify_and_copy_rows(piece, bytes.subspan(piece.offset - first.offset, piece.end() - piece.offset), path);
    }
  }

 private:
  [[nodiscard]] std::span<const std::byte> content_at(std::uint64_t offset, std::size_t count) {
    if (!stored_->key()) return file_->read_at(offset, count);
    decrypted_.resize(count);
    stored_->read_at(offset, decrypted_, std::bind_front(&UncachedFile::read_at, &*file_),
                     UncachedFile::kTransferBytes);
    return decrypted_;
  }

  std::optional<StoredInput> stored_;
  std::optional<UncachedFile> file_;
  std::vector<std::byte> decrypted_;
  Rank writer_ = 0;
};

void load_pieces(const Snapshot& snapshot, std::span<const SnapshotTarget> targets,
                 std::optional<std::span<const RowRange>> only, ThreadPool& pool) {
  constexpr unsigned kFewestReaders = 6;  // Some threads keep the disk busy while others compute checksums.
  for (const SnapshotTarget& target : targets) {
    const SnapshotTable& table = target.table;
    CONCERTO_CHECK(target.stride >= table.width, "the rows of a snapshot's target overlap");
    if (std::ranges::find(snapshot.head.tables, table) == snapshot.head.tables.end()) {
      throw Error(ErrorCode::kBadInput,
                  fmt::format("the checkpoint has no matrix {} with {} rows and {} columns; it was written with "
                              "different data or settings",
                              table.name, table.rows, table.width),
                  snapshot.path.string());
    }
  }
  const std::vector<ChecksummedRows> pieces = list_checksummed_rows(snapshot, targets, only);
  const auto transfers = group_into_reads(pieces);
  std::optional<ThreadPool> more;
  ThreadPool& threads =
      pool.size() < kFewestReaders && transfers.size() >= kFewestReaders ? more.emplace(kFewestReaders) : pool;
  const std::filesystem::path contents = storage::resolve_contents(snapshot.path);
  std::vector<PieceReader> readers(threads.size());
  threads.parallel_for(transfers.size(), 1, [&](std::size_t begin, std::size_t end, unsigned worker) {
    for (std::size_t k = begin; k < end; ++k) readers[worker].read(contents, transfers[k]);
  });
}

/// Calls `read`. Logs a warning and returns false if the checkpoint is damaged or unreadable. Stores the first I/O
/// error in `refusal`.
template <class Read>
bool try_read(const SnapshotEntry& entry, const Log& log, std::exception_ptr& refusal, const Read& read) {
  try {
    read();
    return true;
  } catch (const Error& error) {
    if (error.code() != ErrorCode::kCorrupt && error.code() != ErrorCode::kIo) throw;
    const bool is_damaged = error.code() == ErrorCode::kCorrupt;
    if (!is_damaged && !refusal) refusal = std::current_exception();
    log.warn(fmt::format("checkpoint {} {}, trying the previous one: {}", entry.name,
                         is_damaged ? "is corrupt" : "cannot be read", error.what()));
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
  const std::filesystem::path contents = storage::resolve_contents(path);
  const std::filesystem::path manifest = contents / snapshots::kManifestFile;
  const StoredInput listing(manifest);
  Snapshot snapshot = snapshots::decode_manifest(listing.text(), manifest.string());
  snapshot.path = path;
  for (const StoredPart& part : snapshot.parts) {
    const std::filesystem::path file = contents / snapshots::part_file(part.writer);
    const StoredInput stored(file);
    stored.require_like(listing.key());
    if (const std::uint64_t size = stored.size(); size != part.bytes()) {
      throw Error(ErrorCode::kCorrupt, fmt::format("file has {} bytes instead of {}", size, part.bytes()),
                  file.string());
    }
  }
  return snapshot;
}

void load_snapshot(const Snapshot& snapshot, std::span<const SnapshotTarget> targets, ThreadPool& pool) {
  snapshots::load_pieces(snapshot, targets, std::nullopt, pool);
}

void load_snapshot_rows(const Snapshot& snapshot, std::span<const SnapshotTarget> targets,
                        std::span<const RowRange> rows, ThreadPool& pool) {
  snapshots::load_pieces(snapshot, targets, rows, pool);
}

std::optional<Snapshot> restore_snapshot(const std::filesystem::path& folder, const SnapshotTargets& targets_of,
                                         ThreadPool& pool, const Log& log) {
  const std::vector<SnapshotEntry> entries = list_snapshots(folder);
  if (entries.empty()) return std::nullopt;
  std::exception_ptr refusal;
  for (const SnapshotEntry& entry : entries) {
    if (entry.is_set_aside) continue;
    Snapshot snapshot;
    if (!snapshots::try_read(entry, log, refusal, [&] { snapshot = read_snapshot(entry.path); })) continue;
    const std::vector<SnapshotTarget> targets = targets_of(snapshot);
    const auto begin = std::chrono::steady_clock::now();
    if (!snapshots::try_read(entry, log, refusal, [&] { load_snapshot(snapshot, targets, pool); })) continue;
    const std::chrono::duration<double> took = std::chrono::steady_clock::now() - begin;
    log.info(fmt::format("read checkpoint {}: {:.1f} MB in {:.3f} s", entry.name,
                         static_cast<double>(snapshot.bytes()) / 1e6, took.count()));
    return snapshot;
  }
  // Report an I/O error in preference to corruption, because the unreadable checkpoint may be intact.
  if (refusal) std::rethrow_exception(refusal);
  throw Error(ErrorCode::kCorrupt,
              std::ranges::any_of(entries, &SnapshotEntry::is_set_aside)
                  ? "every checkpoint is corrupt or set aside; use `concerto checkpoint rollback` to restore one"
                  : "every checkpoint is corrupt; remove the directory to train from scratch",
              folder.string());
}

}  // namespace concerto
