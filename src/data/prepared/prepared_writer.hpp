// Writing a prepared directory (prepared_header.hpp), all at once or some rows at a time: the bytes are the same. While
// more is made, what was written reaches the disk.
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

#include "concerto/base/checksum.hpp"
#include "concerto/base/file.hpp"
#include "concerto/base/stored_file.hpp"
#include "concerto/data/dataset.hpp"

#include "data/prepared/prepared_header.hpp"

namespace concerto::prepared {

/// One file, with the checksums of its pieces.
class PieceWriter {
 public:
  PieceWriter(const std::filesystem::path& folder, const std::string& name, SharedKey key);
  /// Adds to a piece: the one that was added to last, or a later one.
  void append(std::size_t piece, std::span<const std::byte> bytes);
  /// Adds to pieces of equal size.
  void append_to_blocks(std::span<const std::byte> bytes, std::uint64_t block_bytes = kBlockBytes);
  /// Has the disk begin with what is there, and does not wait for it.
  void begin_storing();
  [[nodiscard]] std::uint64_t bytes() const noexcept { return record_.bytes; }
  /// Returns when the file, of at least so many pieces, is stored.
  [[nodiscard]] FileRecord finish(std::size_t pieces);

 private:
  void end_pieces_before(std::size_t piece);

  std::filesystem::path path_;
  SharedKey key_;
  std::optional<StoredOutput> file_;  ///< made when it is first needed
  FileRecord record_;
  ChecksumStream checksum_;
  std::uint64_t stored_bytes_ = 0;  ///< or on their way
  std::future<void> storing_;
};

/// The rows of a matrix, or those of one of its parts.
struct WrittenRows {
  RowIndex count = 0;
  RowIndex of_chunk = 1;
};

/// The files of one matrix.
class MatrixWriter {
 public:
  MatrixWriter(const std::filesystem::path& folder, const std::string& name, WrittenRows rows, const SharedKey& key);
  /// Adds rows from `first` on, which is the next one, or the last one again if that has more entries.
  void append(RowIndex first, const CompressedRows& rows, const EntryTimes& times = {});
  /// Adds EntryTimes::merged separately. `before` is added to the positions.
  void append_merged(std::span<const MergedEntry> merged, EntryIndex before);

  [[nodiscard]] bool has_values() const noexcept { return values_.bytes() > 0; }
  [[nodiscard]] bool has_times() const noexcept { return times_.bytes() > 0; }
  [[nodiscard]] EntryIndex entries() const noexcept { return columns_.bytes() / sizeof(RowIndex); }
  void finish(std::vector<FileRecord>& files);

 private:
  /// Writes the offsets that are missing before `end`, which `offset_of(row)` returns.
  template <class OffsetOf>
  void write_offsets(std::uint64_t end, const OffsetOf& offset_of);

  WrittenRows rows_;
  PieceWriter offsets_;
  PieceWriter columns_;
  PieceWriter values_;
  PieceWriter times_;
  PieceWriter places_;
  PieceWriter merged_;
};

/// The files of a held-out part.
struct PartWriter {
  PartWriter(const std::filesystem::path& folder, const std::string& name, WrittenRows users, const SharedKey& key)
      : known(folder, name, users, key), unknown(folder, name + ".unknown", key), names(folder, name + ".names", key) {}
  /// Adds the unknown entries of some users, with their ids if `piece` has them.
  void append_unknown(const HeldOut& piece);

  MatrixWriter known;
  PieceWriter unknown;
  PieceWriter names;
  std::uint64_t unknown_users = 0;
};

using IdSink = std::function<void(std::span<const std::byte>)>;

void write_header(const std::filesystem::path& folder, const Header& header, const SharedKey& key);

/// The directory appears with `commit`; without it nothing is left. Error{kIo} naming the file.
class Writer {
 public:
  Writer(const std::filesystem::path& directory, SharedKey key)
      : staged_(directory, kFileNames), key_(std::move(key)) {}

  /// One of these two must come before all matrices and parts.
  void set_rows(WrittenRows users, WrittenRows items);
  void write_training(const Dataset& train);
  void write_part(const std::string& name, const HeldOut& whole);

  [[nodiscard]] MatrixWriter& by_user() noexcept { return *by_user_; }
  [[nodiscard]] MatrixWriter& by_item() noexcept { return *by_item_; }
  /// Returns a file of one piece, which the directory then has unless it is discarded.
  [[nodiscard]] PieceWriter& file(const std::string& name);
  /// Returns a function that appends to that file.
  [[nodiscard]] IdSink sink(const std::string& name) { return std::bind_front(&PieceWriter::append, &file(name), 0); }
  void discard(const std::string& name);
  /// The directory has the held-out parts that were asked for here.
  [[nodiscard]] PartWriter& part(const std::string& name);
  /// `last_look` is called when all is stored, and may throw to keep the directory from appearing.
  const Header& commit(const MergeFacts& merging, const std::function<void()>& last_look = {});

 private:
  StagedDirectory staged_;
  SharedKey key_;
  Header header_;
  WrittenRows users_;
  std::map<std::string, PieceWriter> files_;
  std::unique_ptr<MatrixWriter> by_user_;
  std::unique_ptr<MatrixWriter> by_item_;
  std::map<std::string, PartWriter> parts_;
};

}  // namespace concerto::prepared
