// Manages the checkpoint folder: creates, finishes, rolls back and removes checkpoints.
//
// A checkpoint that is being written or removed lies in the run's own directory, `.run-ID`, and enters or leaves it by
// a single rename. A checkpoint's name therefore never refers to partial data. The next run, or the next term of the
// same run, removes that directory. This also fences off old writers that are still alive, even if locks do not work
// across machines.
//
// An object store cannot rename, so workers upload their parts directly to FOLDER/.parts/RUN-TURN. The checkpoint's own
// name is then a pointer to those parts (io/storage/remote_directory.hpp), so it appears and disappears in one step.
#include <algorithm>
#include <charconv>
#include <chrono>
#include <functional>
#include <limits>
#include <random>
#include <set>
#include <system_error>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "concerto/base/error.hpp"
#include "concerto/base/file.hpp"

#include "base/check.hpp"
#include "base/checksum.hpp"
#include "io/encryption/stored_file.hpp"
#include "io/folder.hpp"
#include "io/storage/remote_directory.hpp"
#include "io/storage/storage.hpp"
#include "io/uncached_file.hpp"
#include "model/model_files.hpp"
#include "model/snapshot/earlier_runs.hpp"
#include "model/snapshot/snapshot.hpp"
#include "model/snapshot/snapshot_format.hpp"
#include "model/snapshot/snapshot_writer.hpp"

namespace concerto {
namespace snapshots {
namespace {

using Path = std::filesystem::path;

constexpr const char* kPartsFolder = ".parts";
constexpr std::string_view kRunPrefix = ".run-";
constexpr std::string_view kReceiptPrefix = "receipt-";
constexpr std::string_view kFailedPrefix = "failed-";
constexpr std::string_view kFinishedMark = ".finished";
constexpr std::string_view kRemoteMark = "running";  // A marker file, because an object store has no empty directories.
constexpr const char* kInUseMessage =
    "another run is writing checkpoints to this directory; stop that run, or set output.checkpoints to another "
    "directory";
// Each checksum covers about 256 KiB, which stays in the CPU cache between checksumming and copying.
constexpr std::uint32_t kPieceFloats = 1U << 16U;

void throw_if_checkpoint_io_failed(const std::error_code& error, std::string_view action, const Path& path) {
  if (error) throw Error(ErrorCode::kIo, fmt::format("cannot {}: {}", action, error.message()), path.string());
}

Path remote_parts_path(const Path& folder, std::uint64_t run, std::uint64_t turn) {
  return folder / kPartsFolder / fmt::format("{:016x}-{}", run, turn);
}

/// Makes `to` a checkpoint that points to the parts at `from`, which is a prefix of uploaded parts or an existing
/// checkpoint. An existing checkpoint loses its old name.
void move_remote_snapshot(const Path& from, const Path& to) {
  const Path contents = storage::resolve_contents(from);
  if (contents.parent_path().filename() != kPartsFolder) {
    throw Error(ErrorCode::kUnsupported,
                "a checkpoint that another program has uploaded cannot be renamed; remove it from the folder instead",
                from.string());
  }
  storage::link_directory(contents, to);
  if (contents != from) storage::remove_tree(from);
}

/// Removes the parts that `is_chosen(run, turn)` selects, unless a checkpoint points to them.
void remove_unused_parts(const Path& folder, const std::function<bool(std::uint64_t, std::uint64_t)>& is_chosen) {
  const std::vector<storage::Entry> uploaded = storage::list(folder / kPartsFolder);
  std::set<Path> used;
  for (const SnapshotEntry& entry : list_snapshots(folder))
    used.insert(storage::resolve_contents(entry.path).filename());
  for (const storage::Entry& entry : uploaded) {
    std::uint64_t run = 0;
    std::uint64_t turn = 0;
    const char* const end = entry.name.data() + entry.name.size();
    if (const char* const dash = std::from_chars(entry.name.data(), end, run, 16).ptr; dash != end)
      std::from_chars(dash + 1, end, turn);
    const Path parts = remote_parts_path(folder, run, turn);
    if (parts.filename() == entry.name && !used.contains(entry.name) && is_chosen(run, turn))
      storage::remove_tree(parts);
  }
}

void rename_snapshot(const Path& from, const Path& to) {
  if (storage::is_remote(from)) return move_remote_snapshot(from, to);
  std::error_code error;
  std::filesystem::rename(from, to, error);
  throw_if_checkpoint_io_failed(error, "rename", from);
}

/// Removes `path` and ignores errors. The next run tries again to remove what is left.
void remove_quietly(const Path& path) {
  try {
    storage::remove_tree(path);
  } catch (const Error&) {
    return;
  }
}

/// Returns the names in `directory`, or an empty list if it does not exist.
std::vector<std::string> names_in(const Path& directory) {
  std::vector<std::string> names;
  for (storage::Entry& entry : storage::list(directory)) names.push_back(std::move(entry.name));
  return names;
}

std::uint64_t random_id() {
  std::random_device draw;
  return std::uniform_int_distribution<std::uint64_t>(1)(draw);
}

Path run_directory(const Path& folder, std::uint64_t run) {
  return folder / (std::string(kRunPrefix) + checksum_text(run));
}

bool is_run_name(std::string_view name) {
  return name.starts_with(kRunPrefix) && name.size() == kRunPrefix.size() + checksum_text(0).size() &&
         name.find_first_not_of("0123456789abcdef", kRunPrefix.size()) == std::string_view::npos;
}

/// Returns the directory for the parts of checkpoint `turn`, and creates it if needed. Its parent, the run's directory,
/// is never recreated, so a writer that has been fenced off fails here.
Path turn_directory(const Path& folder, std::uint64_t run, std::uint64_t turn) {
  const bool is_remote = storage::is_remote(folder);
  Path directory = is_remote ? remote_parts_path(folder, run, turn) : run_directory(folder, run) / std::to_string(turn);
  std::error_code error;
  if (!is_remote) {
    std::filesystem::create_directory(directory, error);
  } else if (!sees_snapshot_folder(folder, run)) {
    error = std::make_error_code(std::errc::no_such_file_or_directory);
  }
  if (error == std::errc::no_such_file_or_directory) {
    throw Error(ErrorCode::kIo, "the checkpoint directory was removed or taken over by another run", folder.string());
  }
  throw_if_checkpoint_io_failed(error, "create", directory);
  return directory;
}

Path writer_file_path(const Path& directory, std::string_view prefix, Rank writer) {
  return directory / fmt::format("{}{}", prefix, writer);
}

FolderLock lock_or_throw(const Path& folder, const std::string& refusal) {
  std::optional<FolderLock> lock = FolderLock::take(folder);
  if (!lock) throw Error(ErrorCode::kBadInput, refusal, folder.string());
  return std::move(*lock);
}

void make_folder(const Path& folder) {
  if (storage::is_present(folder) && !storage::is_folder(folder)) {
    throw Error(ErrorCode::kBadInput, "not a directory; set output.checkpoints to another path", folder.string());
  }
  if (storage::is_remote(folder)) return;
  std::error_code error;
  if (std::filesystem::create_directories(folder, error)) sync_directory(folder / "..");
  throw_if_checkpoint_io_failed(error, "create", folder);
}

FolderLock make_and_lock(const Path& folder) {
  make_folder(folder);
  return lock_or_throw(folder, kInUseMessage);
}

/// Returns the ids of the runs that have a directory in `folder`.
std::vector<std::uint64_t> runs_in(const Path& folder) {
  std::vector<std::uint64_t> runs;
  for (const std::string& name : names_in(folder)) {
    if (is_run_name(name)) runs.push_back(std::stoull(name.substr(kRunPrefix.size()), nullptr, 16));
  }
  return runs;
}

void require_no_later_term(const Path& folder, std::uint64_t run) {
  const auto is_later = [run](std::uint64_t other) { return is_same_run(run, other) && other > run; };
  if (std::ranges::none_of(runs_in(folder), is_later)) return;
  remove_quietly(run_directory(folder, run));
  throw Error(ErrorCode::kIo, "another worker of this run has taken over the checkpoint directory", folder.string());
}

/// Takes the folder's lock from an earlier term of the same run. Its holder may be suspended, so the lock file is
/// removed and created again, which leaves that process with a lock on an unlinked file.
FolderLock take_lock_over(const Path& folder, std::uint64_t run) {
  make_folder(folder);
  require_no_later_term(folder, run);
  if (std::optional<FolderLock> lock = FolderLock::take(folder)) return std::move(*lock);
  if (std::ranges::all_of(runs_in(folder), [run](std::uint64_t other) { return is_same_run(run, other); })) {
    remove_quietly(folder / ".lock");
  }
  return lock_or_throw(folder, kInUseMessage);
}

void begin_remote_term(const Path& folder, std::uint64_t run) {
  const auto is_over = [run](std::uint64_t other) { return !is_same_run(run, other) || other < run; };
  for (const std::uint64_t other : runs_in(folder)) {
    if (is_over(other)) storage::remove_tree(run_directory(folder, other));
  }
  write_file(run_directory(folder, run) / kRemoteMark, "");
  require_no_later_term(folder, run);
  remove_unused_parts(folder, [&](std::uint64_t other, std::uint64_t /*turn*/) { return is_over(other); });
}

/// Removes the directories of other runs and of earlier terms, and creates the directory of `run`.
void begin_term(const Path& folder, std::uint64_t run) {
  if (storage::is_remote(folder)) return begin_remote_term(folder, run);
  const Path fenced = run_directory(folder, run_in_term(run, 0));
  std::error_code error;
  for (const std::uint64_t other : runs_in(folder)) {
    if (is_same_run(run, other) && other >= run) continue;
    // Rename first, so that a run that is still alive cannot move a half-removed checkpoint into place.
    std::filesystem::rename(run_directory(folder, other), fenced, error);
    if (error == std::errc::directory_not_empty) {  // NFS keeps removed files that are still open.
      std::filesystem::rename(run_directory(folder, other), fenced / checksum_text(other), error);
    }
    if (error != std::errc::no_such_file_or_directory)
      throw_if_checkpoint_io_failed(error, "rename", run_directory(folder, other));
    remove_quietly(fenced);
  }
  std::filesystem::create_directory(run_directory(folder, run), error);
  throw_if_checkpoint_io_failed(error, "write", folder);
  require_no_later_term(folder, run);
}

StoredBlock write_block(StoredStream& file, const SnapshotPart::Rows& rows) {
  StoredBlock stored{rows.block, rows.width, std::max(1U, kPieceFloats / rows.width)};
  for (std::span<const float> rest = rows.values; !rest.empty();) {
    const auto piece = rest.first(std::min(rest.size(), std::size_t{stored.piece_rows} * rows.width));
    if (!model::all_finite(piece)) {
      throw Error(ErrorCode::kBadInput, fmt::format("values of {} are not finite", rows.block.table));
    }
    stored.checksums.push_back(checksum(std::as_bytes(piece)));
    file.write(std::as_bytes(piece));
    rest = rest.subspan(piece.size());
  }
  return stored;
}

/// Reads and removes the receipts, the small files by which writers confirm their parts, and returns the parts sorted
/// by writer. Returns nothing if some receipts are still missing.
std::optional<std::vector<StoredPart>> collect_receipts(const Path& directory, Rank writers) {
  std::vector<Path> receipts;
  for (const std::string& name : names_in(directory)) {
    if (const auto writer = parse_number_between(name, kFailedPrefix, "")) {
      throw Error(ErrorCode::kIo, fmt::format("rank {} could not write its part of the checkpoint", *writer));
    }
    if (parse_number_between(name, kReceiptPrefix, "")) receipts.push_back(directory / name);
  }
  if (receipts.size() < writers) return std::nullopt;
  std::vector<StoredPart> parts;
  for (const Path& receipt : receipts) {
    parts.push_back(decode_receipt(read_file(receipt), receipt.string()));
    storage::remove_tree(receipt);
  }
  std::ranges::sort(parts, {}, &StoredPart::writer);
  return parts;
}

/// Writes the manifest for the parts in `snapshot.path`, and renames that directory to the folder's next checkpoint
/// name.
void commit_snapshot(Snapshot& snapshot, const Path& folder, const SharedKey& key) {
  StoredOutput manifest(snapshot.path / kManifestFile, key);
  manifest.write(encode_manifest(snapshot));
  manifest.finish();
  (void)read_snapshot(snapshot.path);  // Verify it, so that an invalid checkpoint cannot displace an older one.
  sync_directory(snapshot.path);
  const std::vector<SnapshotEntry> before = list_snapshots(folder);
  const Path place = folder / directory_name(before.empty() ? 1 : before.front().number + 1, snapshot.head.epoch);
  rename_snapshot(std::exchange(snapshot.path, place), place);
  sync_directory(folder);
}

bool holds_only_a_snapshot(const Path& snapshot) {
  const Path directory = storage::resolve_contents(snapshot);
  std::error_code ignored;
  const std::vector<std::string> names = names_in(directory);
  const auto is_own = [&](const std::string& name) {
    return (name == kManifestFile || parse_number_between(name, "part-", ".bin")) && storage::is_file(directory / name);
  };
  return !std::filesystem::is_symlink(directory, ignored) && !names.empty() && std::ranges::all_of(names, is_own);
}

std::vector<std::string> set_aside_newer(const Path& folder, const SnapshotEntry& chosen) {
  // Set the newest checkpoint aside last. Until then, a run still resumes from it, so the rollback is atomic.
  std::vector<SnapshotEntry> entries = list_snapshots(folder);
  std::ranges::reverse(entries);
  std::vector<std::string> set_aside;
  for (auto at = std::ranges::find(entries, chosen.path, &SnapshotEntry::path); at != entries.end(); ++at) {
    const bool is_newer = at->path != chosen.path;
    if (at->is_set_aside == is_newer) continue;
    rename_snapshot(at->path, folder / (is_newer ? at->name + std::string(kSetAsideSuffix) : at->name));
    sync_directory(folder);
    if (is_newer) set_aside.push_back(at->name);
  }
  return set_aside;
}

/// Returns the contents of the `.finished` file. It includes the run id, because numbers restart in an emptied folder,
/// so a name alone does not identify a checkpoint.
std::string finished_mark_of(const Snapshot& snapshot) {
  return fmt::format("{} {}\n", snapshot.path.filename().string(), checksum_text(snapshot.run));
}

/// Removes a checkpoint. It is renamed first, so that a half-removed checkpoint never has its name.
void remove_snapshot(const Path& snapshot, std::uint64_t run) {
  if (storage::is_remote(snapshot)) return storage::remove_directory(snapshot);
  const Path leaving = run_directory(snapshot.parent_path(), run) / "leaving";
  remove_quietly(leaving);  // It may be left from a failed attempt.
  rename_snapshot(snapshot, leaving);
  sync_directory(snapshot.parent_path());
  remove_quietly(leaving);
}

}  // namespace
}  // namespace snapshots

void mark_run_as_finished(const std::filesystem::path& folder) {
  const std::vector<SnapshotEntry> entries = list_snapshots(folder);
  const auto newest = std::ranges::find(entries, false, &SnapshotEntry::is_set_aside);
  if (newest != entries.end())
    write_file(folder / snapshots::kFinishedMark, snapshots::finished_mark_of(read_snapshot(newest->path)));
}

bool is_of_finished_run(const Snapshot& snapshot) {
  const std::filesystem::path mark = snapshot.path.parent_path() / snapshots::kFinishedMark;
  return storage::is_file(mark) && read_file(mark) == snapshots::finished_mark_of(snapshot);
}

void clear_snapshots(const SnapshotFolder& folder, const std::string& spared) {
  std::vector<SnapshotEntry> entries = list_snapshots(folder.path());
  // Remove the newest last, so that a run that is killed here and restarted still finds the same newest checkpoint.
  std::ranges::reverse(entries);
  for (const SnapshotEntry& entry : entries) {
    if (entry.is_set_aside) continue;
    if (entry.name != spared && snapshots::holds_only_a_snapshot(entry.path)) {
      snapshots::remove_snapshot(entry.path, folder.run());
    } else {
      snapshots::rename_snapshot(entry.path, folder.path() / (entry.name + std::string(snapshots::kSetAsideSuffix)));
    }
  }
  sync_directory(folder.path());
}

std::vector<SnapshotEntry> list_snapshots(const std::filesystem::path& folder) {
  std::vector<SnapshotEntry> entries;
  for (const std::string& name : snapshots::names_in(folder)) {
    if (auto entry = snapshots::parse_snapshot_name(folder / name)) entries.push_back(std::move(*entry));
  }
  std::ranges::sort(entries, std::greater(), [](const SnapshotEntry& one) { return std::pair(one.number, one.name); });
  return entries;
}

SnapshotEntry find_snapshot(const std::filesystem::path& folder, std::string_view name) {
  constexpr std::size_t kMostNamed = 8;
  const std::optional<std::uint64_t> number = snapshots::parse_number_between(name, "", "");
  std::vector<std::string> names;
  for (const SnapshotEntry& entry : list_snapshots(folder)) {
    if (entry.name == name || entry.path.filename() == name || number == entry.number) return entry;
    if (names.size() <= kMostNamed) names.push_back(names.size() < kMostNamed ? entry.name : "...");
  }
  if (names.empty()) names.emplace_back("none");
  throw Error(ErrorCode::kBadInput, fmt::format("no checkpoint named {} (available: {})", name, fmt::join(names, ", ")),
              folder.string());
}

std::vector<std::string> roll_back_snapshots(const std::filesystem::path& folder, std::string_view name,
                                             ThreadPool& pool) {
  (void)find_snapshot(folder, name);  // Fail early, so that no lock file is created in a wrong folder.
  const FolderLock lock =
      snapshots::lock_or_throw(folder,
                               "a running job is writing checkpoints to this directory; use "
                               "`concerto job rollback NAME CHECKPOINT` to roll back a running job");
  const SnapshotEntry chosen = find_snapshot(folder, name);
  load_snapshot(read_snapshot(chosen.path), {}, pool);
  return snapshots::set_aside_newer(folder, chosen);
}

bool sees_snapshot_folder(const std::filesystem::path& folder, std::uint64_t run) {
  if (storage::is_remote(folder))
    return storage::is_file(snapshots::run_directory(folder, run) / snapshots::kRemoteMark);
  const auto probe = snapshots::run_directory(folder, run) / fmt::format("probe-{}", snapshots::random_id());
  std::error_code error;
  return std::filesystem::create_directory(probe, error) && std::filesystem::remove(probe, error);
}

void write_snapshot_part(const std::filesystem::path& folder, std::uint64_t run, std::uint64_t turn, Rank writer,
                         const SnapshotPart& part) {
  const std::filesystem::path directory = snapshots::turn_directory(folder, run, turn);
  try {
    StoredPart stored{writer};
    std::uint64_t bytes = 0;
    for (const SnapshotPart::Rows& rows : part.blocks()) bytes += rows.values.size() * sizeof(float);
    // A generous upper bound on the size, because encryption adds a little.
    UncachedFile file(directory / snapshots::part_file(writer), 2 * bytes);
    StoredStream stream(part.key, std::bind_front(&UncachedFile::write, &file));
    for (const SnapshotPart::Rows& rows : part.blocks()) stored.blocks.push_back(snapshots::write_block(stream, rows));
    stream.finish();
    file.finish();
    const std::filesystem::path receipt = snapshots::writer_file_path(directory, snapshots::kReceiptPrefix, writer);
    if (storage::is_remote(folder)) return write_file(receipt, snapshots::encode_receipt(stored));
    // The receipt, which confirms that this part is written, must appear atomically. It need not be durable, because it
    // is useless after its run.
    const std::filesystem::path draft = snapshots::writer_file_path(directory, "draft-", writer);
    OutputFile(draft).write(snapshots::encode_receipt(stored));
    snapshots::rename_snapshot(draft, receipt);
  } catch (const Error&) {
    snapshots::remove_quietly(directory / snapshots::part_file(writer));
    // Mark the part as failed. Otherwise the turn would stay pending until a later one is finished.
    if (std::error_code ignored; !storage::is_remote(folder))
      std::filesystem::create_directory(snapshots::writer_file_path(directory, snapshots::kFailedPrefix, writer),
                                        ignored);
    throw;
  }
}

SnapshotFolder::SnapshotFolder(const std::filesystem::path& path, std::uint32_t keep, Log log,
                               SnapshotFinishing finishing)
    : path_(path),
      keep_(keep),
      log_(std::move(log)),
      finishing_(std::move(finishing)),
      lock_(snapshots::make_and_lock(path)),
      run_(run_in_term(snapshots::random_id(), 1)) {
  CONCERTO_CHECK(keep > 0, "at least one snapshot is kept");
  snapshots::begin_term(path_, run_);
}

SnapshotFolder::SnapshotFolder(const std::filesystem::path& path, std::uint32_t keep, Log log, std::uint64_t run,
                               SnapshotFinishing finishing)
    : path_(path),
      keep_(keep),
      log_(std::move(log)),
      finishing_(std::move(finishing)),
      lock_(snapshots::take_lock_over(path, run)),
      run_(run) {
  CONCERTO_CHECK(keep > 0, "at least one snapshot is kept");
  snapshots::begin_term(path_, run_);
}

SnapshotFolder::~SnapshotFolder() {
  if (storage::is_remote(path_)) discard(0, std::numeric_limits<std::uint64_t>::max());
  // Removes the directory of earlier terms. It may remain if a writer created a file in it while being fenced off.
  const std::filesystem::path fenced = snapshots::run_directory(path_, run_in_term(run_, 0));
  if (std::error_code ignored; std::filesystem::exists(fenced, ignored)) snapshots::remove_quietly(fenced);
  snapshots::remove_quietly(snapshots::run_directory(path_, run_));
}

std::optional<Snapshot> SnapshotFolder::finish(std::uint64_t turn, const SnapshotHead& head, Rank writers) {
  Snapshot snapshot;
  try {
    const std::filesystem::path directory = snapshots::turn_directory(path_, run_, turn);
    std::optional<std::vector<StoredPart>> parts = snapshots::collect_receipts(directory, writers);
    if (!parts) return std::nullopt;
    const std::int64_t now = std::chrono::system_clock::to_time_t(std::chrono::system_clock::now());
    snapshot = {directory, run_, now, head, std::move(*parts)};
    snapshots::commit_snapshot(snapshot, path_, finishing_.key);
  } catch (const Error&) {
    discard(0, turn);
    throw;
  }
  discard(0, turn);
  if (finishing_.on_finished) finishing_.on_finished(snapshot);
  try {
    remove_oldest();
  } catch (const Error& error) {
    log_.warn(fmt::format("could not remove an old checkpoint: {}", error.what()));
  }
  return snapshot;
}

void SnapshotFolder::discard(std::uint64_t first, std::uint64_t last) const {
  const std::filesystem::path own = snapshots::run_directory(path_, run_);
  try {
    if (storage::is_remote(path_)) {
      return snapshots::remove_unused_parts(
          path_, [&](std::uint64_t run, std::uint64_t turn) { return run == run_ && first <= turn && turn <= last; });
    }
    for (const std::string& name : snapshots::names_in(own)) {
      const std::optional<std::uint64_t> turn = snapshots::parse_number_between(name, "", "");
      if (turn && first <= *turn && *turn <= last) snapshots::remove_quietly(own / name);
    }
  } catch (const Error& error) {
    log_.warn(fmt::format("could not remove incomplete checkpoints: {}", error.what()));
  }
}

void SnapshotFolder::spare(std::string name) {
  const std::scoped_lock lock(sparing_);
  spared_ = std::move(name);
}

void SnapshotFolder::roll_back(const SnapshotEntry& chosen) const {
  snapshots::require_no_later_term(path_, run_);
  snapshots::set_aside_newer(path_, chosen);
}

/// Returns true if the checkpoint is intact. One from an earlier run is read in full, so that a damaged checkpoint
/// cannot displace a good one.
bool SnapshotFolder::is_whole(const SnapshotEntry& entry) {
  try {
    const Snapshot snapshot = read_snapshot(entry.path);
    if (is_same_run(snapshot.run, run_) || verified_.contains(entry.name)) return true;
    ThreadPool alone(1);
    load_snapshot(snapshot, {}, alone);
    verified_.insert(entry.name);
    return true;
  } catch (const Error&) {
    return false;
  }
}

void SnapshotFolder::remove_oldest() {
  const std::vector<SnapshotEntry> entries = list_snapshots(path_);
  if (entries.size() <= keep_) return;
  std::uint32_t kept = 0;
  for (const SnapshotEntry& entry : entries) {
    if (entry.is_set_aside || !storage::is_folder(entry.path)) continue;
    if (kept < keep_) {
      if (is_whole(entry)) ++kept;
    } else if (snapshots::holds_only_a_snapshot(entry.path)) {
      const std::scoped_lock lock(sparing_);
      if (entry.name != spared_) snapshots::remove_snapshot(entry.path, run_);
    }
  }
}

}  // namespace concerto
