// Describes, lists and reads the checkpoints of a run. snapshot_writer.hpp writes them, and src/model/FORMATS.md
// describes the format.
//
// A checkpoint is a set of named float matrices (tables). Each is divided into blocks of rows that cover it exactly
// once. The trainer decides what the tables mean and whether a checkpoint suits a run. A reader need not know which
// worker wrote which block.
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

#include "base/thread_pool.hpp"

namespace concerto {

struct SnapshotTable {
  std::string name;  ///< For example "users", "users.biases" or "best.items".
  RowIndex rows = 0;
  std::uint32_t width = 0;  ///< The number of floats per row, at least 1.
  bool operator==(const SnapshotTable&) const = default;
};

/// One version of a range of rows of a table. The range need not be aligned with chunks.
struct SnapshotBlock {
  std::string table;
  RowRange rows;
  std::uint64_t term = 0;
  std::uint64_t serial = 0;
  std::uint32_t clock = 0;
  bool operator==(const SnapshotBlock&) const = default;
};

/// The metadata that the trainer supplies for a checkpoint.
struct SnapshotHead {
  std::uint32_t epoch = 0;  ///< The number of completed epochs.
  Rank ranks = 1;           ///< The number of workers in the run.
  std::string data{};       ///< One line of text that identifies the training data.
  std::string config{};     ///< The configuration as JSON.
  std::string record{};     ///< Opaque bytes for the trainer's own use.
  std::vector<SnapshotTable> tables{};
  bool operator==(const SnapshotHead&) const = default;
};

/// A block as it is stored in a file. It is divided into pieces, each with its own checksum.
struct StoredBlock {
  SnapshotBlock block;
  std::uint32_t width = 0;
  std::uint32_t piece_rows = 0;            ///< The number of rows per piece. The last piece may have fewer.
  std::vector<std::uint64_t> checksums{};  ///< One checksum per piece.
  bool operator==(const StoredBlock&) const = default;
};

/// The file of one writer, which holds its blocks consecutively.
struct StoredPart {
  Rank writer = 0;
  std::vector<StoredBlock> blocks{};
  [[nodiscard]] std::uint64_t bytes() const noexcept;
  bool operator==(const StoredPart&) const = default;
};

/// A checkpoint as its manifest describes it.
struct Snapshot {
  std::filesystem::path path;  ///< The checkpoint's directory.
  std::uint64_t run = 0;       ///< The id of the run that wrote it, which is chosen at random each time a run starts.
  std::int64_t finished = 0;   ///< The time of completion in seconds since 1970.
  SnapshotHead head;
  std::vector<StoredPart> parts;
  [[nodiscard]] std::uint64_t bytes() const noexcept;  ///< Returns the total size of all parts.
  bool operator==(const Snapshot&) const = default;
};

/// A directory whose name is that of a checkpoint. Its contents have not been read.
struct SnapshotEntry {
  std::filesystem::path path;
  std::string name;  ///< For example "000007-epoch-12".
  /// The sequence number, which is one more than the highest in the folder when it was written.
  std::uint64_t number = 0;
  /// Whether it was set aside, as by a rollback. It is then neither resumed from nor removed.
  bool is_set_aside = false;
};

/// Lists the checkpoints in `folder`, newest first. Returns an empty list if the folder does not exist. Throws
/// Error{kIo} if it cannot be read.
[[nodiscard]] std::vector<SnapshotEntry> list_snapshots(const std::filesystem::path& folder);

/// Finds a checkpoint by its name or number. Throws Error{kBadInput} with the available names if there is no match.
[[nodiscard]] SnapshotEntry find_snapshot(const std::filesystem::path& folder, std::string_view name);

/// Reads and verifies a checkpoint's manifest, without reading any rows. Checks that every row is present exactly once,
/// and that the parts have the right lengths. Throws Error{kCorrupt} or Error{kIo} naming the file, or
/// Error{kUnsupported} for a newer format.
[[nodiscard]] Snapshot read_snapshot(const std::filesystem::path& path);

/// The destination of a table. Row r is written to `data + r * stride`, and padding between rows is left unchanged.
struct SnapshotTarget {
  SnapshotTable table;
  float* data = nullptr;
  std::size_t stride = 0;
};

/// Reads and verifies the whole checkpoint in parallel, using a few MiB of memory per thread. Tables without a target
/// are only verified. Throws Error{kCorrupt} naming the file, table and rows, or Error{kIo}, after which the contents
/// of the targets are unspecified. Throws Error{kBadInput} if the checkpoint has no table with a target's name and
/// shape.
void load_snapshot(const Snapshot& snapshot, std::span<const SnapshotTarget> targets, ThreadPool& pool);

/// Works like `load_snapshot`, but loads only `rows` of each target. The ranges must be in ascending order. Only the
/// checksums that cover these rows are verified, and little else is read.
void load_snapshot_rows(const Snapshot& snapshot, std::span<const SnapshotTarget> targets,
                        std::span<const RowRange> rows, ThreadPool& pool);

/// A callback that returns the destinations for a checkpoint's tables, or throws if the checkpoint does not suit the
/// run.
using SnapshotTargets = std::function<std::vector<SnapshotTarget>(const Snapshot&)>;

/// Loads the newest intact checkpoint that is not set aside, with a warning for each newer one that is corrupt or has
/// an I/O error. Returns nothing if the folder has no checkpoints. If none can be loaded, throws Error{kIo} if one of
/// them had an I/O error, and otherwise Error{kCorrupt}. Any other error, or an exception from `targets_of`, ends the
/// search.
[[nodiscard]] std::optional<Snapshot> restore_snapshot(const std::filesystem::path& folder,
                                                       const SnapshotTargets& targets_of, ThreadPool& pool,
                                                       const Log& log);

/// Verifies the named checkpoint and makes it the one that `restore_snapshot` loads, by setting the newer ones aside.
/// Returns their names. The switch is atomic, even if the process is killed. Throws the errors of `find_snapshot`,
/// `read_snapshot` and `load_snapshot`, and Error{kBadInput} if a run is using the folder.
std::vector<std::string> roll_back_snapshots(const std::filesystem::path& folder, std::string_view name,
                                             ThreadPool& pool);

}  // namespace concerto
