// Writes checkpoints (see snapshot.hpp) from one process, or from several in parallel that share only the folder.
//
//   the process that holds the folder               every other process
//   SnapshotFolder folder(path, keep, log);         receives folder.run(), checks sees_snapshot_folder(path, run)
//   SnapshotWriter writer(folder, 0, log);          SnapshotWriter writer(path, run, rank, log);
//   writer.write(turn, part);                       writer.write(turn, part);
//   writer.finish(turn, head, writers);
//
// A turn is a number by which all writers identify the same checkpoint, such as its epoch. Turns increase within a run.
// Each writer creates a small receipt file once its part is durable, and the checkpoint is finished when all receipts
// exist. A checkpoint appears atomically, even if a process is killed.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/at_rest_key.hpp"
#include "concerto/base/ids.hpp"
#include "concerto/base/log.hpp"

#include "io/folder.hpp"
#include "model/snapshot/snapshot.hpp"

namespace concerto {

/// A copy of one writer's blocks, so that training can continue while they are written.
class SnapshotPart {
 public:
  struct Rows {
    SnapshotBlock block;
    std::uint32_t width = 0;
    std::vector<float> values{};
  };
  /// Copies `width` floats from each row of `block`. The first row starts at `first`, and rows are `stride` floats
  /// apart. An empty block is ignored.
  void add(SnapshotBlock block, std::uint32_t width, const float* first, std::size_t stride);
  [[nodiscard]] std::span<const Rows> blocks() const noexcept { return blocks_; }

  SharedKey key{};  ///< The encryption key, or null to write the part unencrypted.

 private:
  std::vector<Rows> blocks_;
};

/// Returns the run id `run` with its term replaced by `term`. The upper 32 bits of an id are chosen at random when the
/// run starts. The lower 32 bits are the term, which starts at 1 and increases whenever the set of writers changes.
[[nodiscard]] constexpr std::uint64_t run_in_term(std::uint64_t run, std::uint32_t term) noexcept {
  return (run >> 32U << 32U) | term;
}
[[nodiscard]] constexpr bool is_same_run(std::uint64_t one, std::uint64_t other) noexcept {
  return run_in_term(one, 0) == run_in_term(other, 0);
}

struct SnapshotFinishing {
  SharedKey key{};  ///< The encryption key of the manifest. It must be the key of the parts.
  /// Called for each finished checkpoint, on the thread that finished it. May be empty.
  std::function<void(const Snapshot&)> on_finished{};
};

/// Holds a checkpoint folder for one run during this object's lifetime. Use it from one thread at a time.
class SnapshotFolder {
 public:
  /// Creates and locks the folder, and removes what killed runs have left behind. As checkpoints are added, the newest
  /// `keep` are kept, whichever run wrote them. Throws Error{kBadInput} if another run is using the folder or `path` is
  /// not a directory, and Error{kIo} on an I/O error.
  SnapshotFolder(const std::filesystem::path& path, std::uint32_t keep, Log log, SnapshotFinishing finishing = {});
  /// Takes over the folder for a later term of a run (see `run_in_term`). From then on, processes of earlier terms
  /// cannot finish a checkpoint, whether they are running or suspended. Throws the same errors as the other
  /// constructor, and Error{kIo} if an even later term holds the folder.
  SnapshotFolder(const std::filesystem::path& path, std::uint32_t keep, Log log, std::uint64_t run,
                 SnapshotFinishing finishing = {});
  /// Removes unfinished checkpoints.
  ~SnapshotFolder();
  SnapshotFolder(const SnapshotFolder&) = delete;
  SnapshotFolder& operator=(const SnapshotFolder&) = delete;

  [[nodiscard]] const std::filesystem::path& path() const noexcept { return path_; }
  /// Returns the run id, which the other writers need.
  [[nodiscard]] std::uint64_t run() const noexcept { return run_; }

  /// Finishes the checkpoint of `turn`, or returns nothing if fewer than `writers` receipts exist. Writes the manifest,
  /// moves the checkpoint into place, and removes earlier turns and the oldest checkpoints. Throws Error{kIo} on an I/O
  /// error or if a writer has failed, and Error{kCorrupt} if the parts do not cover the tables exactly once. After an
  /// error, this turn and earlier ones are removed.
  std::optional<Snapshot> finish(std::uint64_t turn, const SnapshotHead& head, Rank writers);
  /// Removes the parts of the unfinished checkpoints whose turn numbers are from `first` to `last`.
  void discard(std::uint64_t first, std::uint64_t last) const;
  /// Protects the named checkpoint from being removed as too old, until the next call. May be called from any thread.
  void spare(std::string name);
  /// Works like `roll_back_snapshots`, for a checkpoint that the caller has verified. No checkpoint may be in progress.
  /// Throws Error{kIo} on failure.
  void roll_back(const SnapshotEntry& chosen) const;

 private:
  [[nodiscard]] bool is_whole(const SnapshotEntry& entry);
  void remove_oldest();

  std::filesystem::path path_;
  std::uint32_t keep_;
  Log log_;
  SnapshotFinishing finishing_;
  FolderLock lock_;
  std::uint64_t run_;
  std::set<std::string> verified_;  ///< The names of earlier runs' checkpoints that were verified as intact.
  std::mutex sparing_;
  std::string spared_;
};

/// Returns true if `folder` is the one that `run` holds, and this process can write to it. Comparing host names could
/// not tell whether a folder is shared.
[[nodiscard]] bool sees_snapshot_folder(const std::filesystem::path& folder, std::uint64_t run);

/// Writes a part, makes it durable and creates its receipt, on the calling thread. Throws Error{kIo} on failure. Throws
/// Error{kBadInput} if a value is not finite, so that a diverged run does not displace its good checkpoints.
void write_snapshot_part(const std::filesystem::path& folder, std::uint64_t run, std::uint64_t turn, Rank writer,
                         const SnapshotPart& part);

struct SnapshotCounts {
  std::uint64_t finished = 0;  ///< The number of checkpoints that this writer has finished.
  std::uint64_t failed = 0;    ///< The number of checkpoints that this writer knows to have failed.
  std::uint64_t bytes = 0;     ///< The size of this writer's parts in bytes.
  double seconds = 0.0;        ///< The time that this writer's thread spent writing its parts.
  std::string newest{};        ///< The name of the last checkpoint that this writer finished.
};

/// Writes parts and finishes checkpoints on a background thread, which also logs a line for each finished checkpoint. A
/// failed checkpoint is counted and logged as a warning, but never throws, so that training continues. Call the methods
/// from one thread.
class SnapshotWriter {
 public:
  /// Creates the writer of the process that holds the folder. `folder` must outlive this object.
  SnapshotWriter(SnapshotFolder& folder, Rank writer, Log log);
  /// Creates the writer of a process that does not hold the folder.
  SnapshotWriter(const std::filesystem::path& folder, std::uint64_t run, Rank writer, Log log);
  /// Waits for pending work, as `wait` does.
  ~SnapshotWriter();
  SnapshotWriter(const SnapshotWriter&) = delete;
  SnapshotWriter& operator=(const SnapshotWriter&) = delete;

  /// Returns true if a part is still being written. To avoid having two parts in memory, check this or call `wait`
  /// before copying the next one.
  [[nodiscard]] bool is_busy() const;
  /// Waits for the previous part to be written, and then starts writing `part` in the background. Call it once per
  /// turn. The part may be empty.
  void write(std::uint64_t turn, SnapshotPart part);
  /// Schedules the checkpoint of `turn` to be finished once `writers` parts exist, however long that takes, unless a
  /// later turn is finished first. If many turns are pending, only the oldest and the newest few are kept. Only the
  /// folder's holder may call this. Does not block.
  void finish(std::uint64_t turn, SnapshotHead head, Rank writers);
  /// Blocks until this writer's part is durable and every checkpoint that has all its receipts is finished. Never waits
  /// for other processes. At the end of a run, all processes should call this and pass a barrier, and the folder's
  /// holder should then call it again.
  void wait();
  /// Call this when the writer's term ends. Checkpoints that fail afterwards cause no warning. Does not block.
  void retire();
  [[nodiscard]] SnapshotCounts counts() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace concerto
