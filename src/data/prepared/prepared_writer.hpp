// Writes a prepared directory (see prepared_header.hpp), any number of rows at a time. The files do not
// depend on that number. Written data is flushed to disk in the background while more is produced.
#pragma once

#include <filesystem>
#include <functional>
#include <future>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "concerto/base/file.hpp"

#include "base/checksum.hpp"
#include "data/dataset.hpp"
#include "data/prepared/prepared_header.hpp"
#include "io/encryption/stored_file.hpp"

namespace concerto::prepared {

/// Writes one file as a sequence of numbered byte ranges (pieces), and computes a checksum for each piece.
class ChecksumWriter {
 public:
  ChecksumWriter(const std::filesystem::path& folder, const std::string& name, SharedKey key);
  /// Appends `bytes` to the file as part of the checksummed range number `piece`, which must not be less than in the
  /// previous call.
  void append(std::size_t piece, std::span<const std::byte> bytes);
  /// Appends `bytes`, starting a new checksum every `block_bytes` bytes of the file.
  void append_to_blocks(std::span<const std::byte> bytes, std::uint64_t block_bytes = kBlockBytes);
  /// Starts flushing the written data to disk. Does not wait for it.
  void start_writeback();
  [[nodiscard]] std::uint64_t bytes() const noexcept { return record_.bytes; }
  /// Flushes the file to disk and returns its record, which has at least `pieces` checksums.
  [[nodiscard]] FileRecord finish(std::size_t pieces);

 private:
  void end_checksums_before(std::size_t piece);

  std::filesystem::path path_;
  SharedKey key_;
  std::optional<StoredOutput> file_;  ///< Created on first use.
  FileRecord record_;
  ChecksumStream checksum_;
  std::uint64_t stored_bytes_ = 0;  ///< The number of bytes for which flushing has started.
  std::future<void> storing_;
};

/// The number of rows of a matrix, or of one worker's part of it, and the number of rows in a chunk.
struct RowLayout {
  RowIndex count = 0;
  RowIndex rows_per_chunk = 1;
};

/// Writes the files of one sparse matrix.
class MatrixWriter {
 public:
  MatrixWriter(const std::filesystem::path& folder, const std::string& name, RowLayout rows, const SharedKey& key);
  /// Appends rows that start at row `first`. Rows must be appended in ascending order. If `first` is the last row that
  /// was appended, that row is extended.
  void append(RowIndex first, const CompressedRows& rows, const EntryTimes& times = {});
  /// Appends records of interactions that were merged into a later duplicate (`EntryTimes::merged`), separately from
  /// their rows. `before` is added to the position in each record.
  void append_duplicates(std::span<const MergedEntry> merged, EntryIndex before);

  [[nodiscard]] bool has_values() const noexcept { return values_.bytes() > 0; }
  [[nodiscard]] bool has_times() const noexcept { return times_.bytes() > 0; }
  [[nodiscard]] EntryIndex entries() const noexcept { return columns_.bytes() / sizeof(RowIndex); }
  void finish(std::vector<FileRecord>& files);

 private:
  /// Writes the offsets of all rows before `end` that have not been written yet. `offset_of(row)` supplies them.
  template <class OffsetOf>
  void write_offsets(std::uint64_t end, const OffsetOf& offset_of);

  RowLayout rows_;
  ChecksumWriter offsets_;
  ChecksumWriter columns_;
  ChecksumWriter values_;
  ChecksumWriter times_;
  ChecksumWriter places_;
  ChecksumWriter merged_;
};

/// Writes the files of a held-out set.
struct HeldOutWriter {
  HeldOutWriter(const std::filesystem::path& folder, const std::string& name, RowLayout users, const SharedKey& key)
      : known(folder, name, users, key), unknown(folder, name + ".unknown", key), names(folder, name + ".names", key) {}
  /// Appends the interactions of `piece` whose user or item is unknown, and their ids if `piece` has them.
  void append_unknown(const HeldOut& piece);

  MatrixWriter known;
  ChecksumWriter unknown;
  ChecksumWriter names;
  std::uint64_t unknown_users = 0;
};

using IdSink = std::function<void(std::span<const std::byte>)>;

void write_header(const std::filesystem::path& folder, const Header& header, const SharedKey& key);

/// Writes a prepared directory atomically. The directory appears when `commit` is called, and otherwise nothing is left
/// behind. Throws Error{kIo} with the name of the file if writing fails.
class Writer {
 public:
  Writer(const std::filesystem::path& directory, SharedKey key)
      : staged_(directory, kFileNames), key_(std::move(key)) {}

  /// Sets the shape of the matrices. Call this before any matrix or held-out set is written.
  void set_rows(RowLayout users, RowLayout items);

  [[nodiscard]] MatrixWriter& by_user() noexcept { return *by_user_; }
  [[nodiscard]] MatrixWriter& by_item() noexcept { return *by_item_; }
  /// Returns the writer of the file `name`, creating it if necessary. The file becomes part of the directory unless it
  /// is passed to `discard`.
  [[nodiscard]] ChecksumWriter& file(const std::string& name);
  /// Returns a function that appends to `file(name)`.
  [[nodiscard]] IdSink sink(const std::string& name) {
    return std::bind_front(&ChecksumWriter::append, &file(name), 0);
  }
  /// Works like `sink`, but starts a new checksum for each block of the file.
  [[nodiscard]] IdSink block_sink(const std::string& name) {
    return [&blocks = file(name)](std::span<const std::byte> bytes) { blocks.append_to_blocks(bytes); };
  }
  void discard(const std::string& name);
  /// Returns the writer of the held-out set `name`. The first call adds that set to the directory.
  [[nodiscard]] HeldOutWriter& held_out_writer(const std::string& name);
  /// Finishes all files, writes the header and publishes the directory. `last_look` is called just before publishing,
  /// and may throw to prevent it.
  const Header& commit(const MergeFacts& merging, const std::function<void()>& last_look = {});

 private:
  StagedDirectory staged_;
  SharedKey key_;
  Header header_;
  RowLayout users_;
  std::map<std::string, ChecksumWriter> files_;
  std::unique_ptr<MatrixWriter> by_user_;
  std::unique_ptr<MatrixWriter> by_item_;
  std::map<std::string, HeldOutWriter> parts_;
};

}  // namespace concerto::prepared
