// Snapshots of a run: what one says of itself, the folder that they stand in, and reading them. snapshot_writer.hpp
// writes them; src/model/FORMATS.md has the format.
//
// A snapshot is named tables of floats, cut into blocks of rows that cover each table exactly once. What the tables
// mean, and whether a snapshot suits a run, is the trainer's matter. Who wrote which block does not matter to a reader.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/ids.hpp"
#include "concerto/base/log.hpp"
#include "concerto/base/thread_pool.hpp"

namespace concerto {

struct SnapshotTable {
  std::string name;  ///< such as "users", "users.biases", "best.items"
  RowIndex rows = 0;
  std::uint32_t width = 0;  ///< floats a row, at least 1
  bool operator==(const SnapshotTable&) const = default;
};

/// Rows of a table in one version. Any range, not only whole chunks.
struct SnapshotBlock {
  std::string table;
  RowRange rows;
  std::uint64_t term = 0;
  std::uint64_t serial = 0;
  std::uint32_t clock = 0;
  bool operator==(const SnapshotBlock&) const = default;
};

/// What the trainer says of a snapshot as a whole.
struct SnapshotHead {
  std::uint32_t epoch = 0;  ///< epochs that are complete in it
  Rank ranks = 1;           ///< of the run
  std::string data{};       ///< a line of text that tells the data from other data
  std::string config{};     ///< the configuration as JSON
  std::string record{};     ///< any bytes
  std::vector<SnapshotTable> tables{};
  bool operator==(const SnapshotHead&) const = default;
};

/// A block as it lies in a file.
struct StoredBlock {
  SnapshotBlock block;
  std::uint32_t width = 0;
  std::uint32_t piece_rows = 0;            ///< of all pieces but the last
  std::vector<std::uint64_t> checksums{};  ///< of the pieces
  bool operator==(const StoredBlock&) const = default;
};

/// One writer's file: its blocks, one after the other.
struct StoredPart {
  Rank writer = 0;
  std::vector<StoredBlock> blocks{};
  [[nodiscard]] std::uint64_t bytes() const noexcept;
  bool operator==(const StoredPart&) const = default;
};

/// What a manifest says.
struct Snapshot {
  std::filesystem::path path;  ///< of its directory
  std::uint64_t run = 0;       ///< drawn at each start of a run
  std::int64_t finished = 0;   ///< seconds since 1970
  SnapshotHead head;
  std::vector<StoredPart> parts;
  [[nodiscard]] std::uint64_t bytes() const noexcept;  ///< of all parts
  bool operator==(const Snapshot&) const = default;
};

/// A directory that bears a snapshot's name; nothing of it has been read.
struct SnapshotEntry {
  std::filesystem::path path;
  std::string name;           ///< "000007-epoch-12"
  std::uint64_t number = 0;   ///< rises within a folder, from run to run
  bool is_set_aside = false;  ///< by a rollback: neither resumed from nor removed
};

/// The newest first; none where there is no folder. Error{kIo}.
[[nodiscard]] std::vector<SnapshotEntry> list_snapshots(const std::filesystem::path& folder);

/// By its name or its number. Error{kBadInput} that says which there are.
[[nodiscard]] SnapshotEntry find_snapshot(const std::filesystem::path& folder, std::string_view name);

/// Reads the manifest, and verifies it, that every row is there exactly once, and the lengths of the parts. Reads no
/// row. Error{kCorrupt, kIo} naming the file; Error{kUnsupported} for a later format.
[[nodiscard]] Snapshot read_snapshot(const std::filesystem::path& path);

/// Where a table is read to: row r to `data + r * stride`. Floats between rows stay as they are.
struct SnapshotTarget {
  SnapshotTable table;
  float* data = nullptr;
  std::size_t stride = 0;
};

/// Reads and verifies every byte, on all threads; tables without a target are only verified. Error{kCorrupt, kIo}
/// naming file, table and rows, after which the targets hold anything; Error{kBadInput} where the snapshot has no table
/// of a target's name and shape. A few MiB of memory a thread.
void load_snapshot(const Snapshot& snapshot, std::span<const SnapshotTarget> targets, ThreadPool& pool);

/// The same for only these ascending rows of the targets. Only the pieces that have some of them are read.
void load_snapshot_rows(const Snapshot& snapshot, std::span<const SnapshotTarget> targets,
                        std::span<const RowRange> rows, ThreadPool& pool);

/// Says where a snapshot's tables go, or throws where it does not suit the run.
using SnapshotTargets = std::function<std::vector<SnapshotTarget>(const Snapshot&)>;

/// Loads the newest snapshot that is whole, with a warning for each newer one. Nothing where the folder has none at
/// all; Error{kCorrupt} where all are damaged, Error{kIo} where one of them could not be read. What `targets_of` throws
/// ends the search.
[[nodiscard]] std::optional<Snapshot> restore_snapshot(const std::filesystem::path& folder,
                                                       const SnapshotTargets& targets_of, ThreadPool& pool,
                                                       const Log& log);

/// Verifies the named snapshot and makes it the one that restore_snapshot takes; returns the names of the newer ones
/// that are set aside for it. Killed at any moment, it has happened or has not. Errors as above; Error{kBadInput} where
/// a run uses the folder.
std::vector<std::string> roll_back_snapshots(const std::filesystem::path& folder, std::string_view name,
                                             ThreadPool& pool);

}  // namespace concerto
