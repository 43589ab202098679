// Writing snapshots (snapshot.hpp), by one process or by several side by side, which need nothing but the folder.
//
//   one process of the run                          each other one
//   SnapshotFolder folder(path, keep, log);         is told folder.run(); sees_snapshot_folder(path, run)?
//   SnapshotWriter writer(folder, 0, log);          SnapshotWriter writer(path, run, rank, log);
//   writer.write(turn, part);                       writer.write(turn, part);
//   writer.finish(turn, head, writers);
//
// A turn is a number that all writers give the same snapshot, such as its epoch; turns rise within a run. Each part
// leaves a receipt when it is durable, and the snapshot is finished when all receipts are there. Killed at any moment,
// a snapshot is there whole or not at all.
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
#include "concerto/base/folder.hpp"
#include "concerto/base/ids.hpp"
#include "concerto/base/log.hpp"
#include "concerto/model/snapshot.hpp"

namespace concerto {

/// A copy of one writer's blocks, so that training goes on while they are written.
class SnapshotPart {
 public:
  struct Rows {
    SnapshotBlock block;
    std::uint32_t width = 0;
    std::vector<float> values{};
  };
  /// Copies `width` floats of each row; the block's first row is at `first`, the next `stride` floats on. A block
  /// without rows is left out.
  void add(SnapshotBlock block, std::uint32_t width, const float* first, std::size_t stride);
  [[nodiscard]] std::span<const Rows> blocks() const noexcept { return blocks_; }

  SharedKey key{};  ///< under which it is written; null: plain

 private:
  std::vector<Rows> blocks_;
};

/// The upper half of a run's number is drawn at its start. The lower half is a term, from 1, which rises whenever its
/// writers change.
[[nodiscard]] constexpr std::uint64_t run_in_term(std::uint64_t run, std::uint32_t term) noexcept {
  return (run >> 32U << 32U) | term;
}
[[nodiscard]] constexpr bool is_same_run(std::uint64_t one, std::uint64_t other) noexcept {
  return run_in_term(one, 0) == run_in_term(other, 0);
}

struct SnapshotFinishing {
  SharedKey key{};                                     ///< that of the parts
  std::function<void(const Snapshot&)> on_finished{};  ///< on the thread that has put one in place; may be empty
};

/// A folder of snapshots in the hands of one run, as long as this lives. From one thread at a time.
class SnapshotFolder {
 public:
  /// Makes and locks the folder, and clears what killed runs have left. The newest `keep` snapshots stay, whichever run
  /// took them. Error{kBadInput} where another run uses it or it is no folder; Error{kIo}.
  SnapshotFolder(const std::filesystem::path& path, std::uint32_t keep, Log log, SnapshotFinishing finishing = {});
  /// Takes the folder over for a later term of a run. Holders and writers of earlier terms, be they alive or frozen,
  /// finish nothing from now on. The errors above; Error{kIo} also where a still later term has it.
  SnapshotFolder(const std::filesystem::path& path, std::uint32_t keep, Log log, std::uint64_t run,
                 SnapshotFinishing finishing = {});
  /// Removes what is unfinished.
  ~SnapshotFolder();
  SnapshotFolder(const SnapshotFolder&) = delete;
  SnapshotFolder& operator=(const SnapshotFolder&) = delete;

  [[nodiscard]] const std::filesystem::path& path() const noexcept { return path_; }
  /// What other writers must be told.
  [[nodiscard]] std::uint64_t run() const noexcept { return run_; }

  /// Nothing while fewer than `writers` receipts are there. Else writes the manifest, puts the snapshot in place, and
  /// removes earlier turns and the oldest snapshots. Error{kIo}, also where a writer has given up; Error{kCorrupt}
  /// where the parts do not cover the tables exactly once. After an error this turn and earlier ones are removed.
  std::optional<Snapshot> finish(std::uint64_t turn, const SnapshotHead& head, Rank writers);
  /// Removes the parts of the turns from `first` to `last`.
  void discard(std::uint64_t first, std::uint64_t last) const;
  /// The snapshot of this name is not removed for its age, until another is named. From any thread.
  void spare(std::string name);
  /// As roll_back_snapshots, to one that the caller has verified, while no turn is under way. Error{kIo}.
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
  std::set<std::string> verified_;  ///< names of earlier runs' snapshots that were found whole
  std::mutex sparing_;
  std::string spared_;
};

/// Is `folder` the one that this run holds, and may this process write there? Host names say nothing of it.
[[nodiscard]] bool sees_snapshot_folder(const std::filesystem::path& folder, std::uint64_t run);

/// Writes a part, makes it durable and leaves its receipt, on this thread. Error{kIo}; Error{kBadInput} where a value
/// is not finite, so that a run that has diverged does not push out its good snapshots.
void write_snapshot_part(const std::filesystem::path& folder, std::uint64_t run, std::uint64_t turn, Rank writer,
                         const SnapshotPart& part);

struct SnapshotCounts {
  std::uint64_t finished = 0;  ///< snapshots that this writer has put in place
  std::uint64_t failed = 0;    ///< turns that this writer knows to have come to nothing
  std::uint64_t bytes = 0;     ///< of its own parts
  double seconds = 0.0;        ///< that its thread took to write them
  std::string newest{};        ///< name of the last one finished
};

/// Does the above on a thread of its own, which also logs: a line for each finished snapshot. A snapshot that cannot be
/// written is a warning and a count, never an exception: the run is worth more. Called from one thread.
class SnapshotWriter {
 public:
  /// Of the process that holds the folder, which must outlive this.
  SnapshotWriter(SnapshotFolder& folder, Rank writer, Log log);
  /// Of another one.
  SnapshotWriter(const std::filesystem::path& folder, std::uint64_t run, Rank writer, Log log);
  /// Begins with wait().
  ~SnapshotWriter();
  SnapshotWriter(const SnapshotWriter&) = delete;
  SnapshotWriter& operator=(const SnapshotWriter&) = delete;

  /// Is a part still being written? Who asks, or waits, before it copies the next one never has two in memory.
  [[nodiscard]] bool is_busy() const;
  /// Waits for the part before, and returns as this one is begun. One part a turn; it may be empty.
  void write(std::uint64_t turn, SnapshotPart part);
  /// Only of the folder's holder; returns at once. The snapshot is finished when `writers` parts are there, however
  /// late, unless a later turn is finished first. Of turns that wait, the oldest and the newest few are kept.
  void finish(std::uint64_t turn, SnapshotHead head, Rank writers);
  /// Until the own part is durable and every snapshot whose receipts are there is finished; never for other processes.
  /// At the end of a run: all wait, meet, and the holder waits again.
  void wait();
  /// Its term is over: what comes to nothing from now on is no warning. Returns at once.
  void retire();
  [[nodiscard]] SnapshotCounts counts() const;

 private:
  class Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace concerto
