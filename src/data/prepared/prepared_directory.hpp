// The files of a prepared directory, read a piece at a time: nothing leaves here that was not verified.
#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "base/thread_pool.hpp"
#include "data/dataset.hpp"
#include "data/pair_sample.hpp"
#include "data/prepared/part_files.hpp"
#include "data/prepared/prepared_header.hpp"
#include "io/encryption/stored_file.hpp"

namespace concerto {

class PreparedDirectory {
 public:
  /// Reads the header and looks at the lengths of all files it lists: Error{kCorrupt} naming the one that is missing or
  /// has another. `pool` outlives this. `elsewhere` supplies the parts of a job's directory that this machine lacks.
  PreparedDirectory(const std::filesystem::path& folder, ThreadPool& pool, prepared::RemoteRangeReader elsewhere = {});

  [[nodiscard]] const prepared::Header& header() const noexcept { return header_; }
  /// The checksum of the header's bytes.
  [[nodiscard]] std::uint64_t digest() const noexcept { return digest_; }

  class PartialOffsets;
  /// One orientation of training ("by_user", "by_item") or the known entries of the held-out part ("test").
  struct Matrix {
    std::string name;
    RowIndex column_count = 0;
    bool has_values = false;
    MappedFile offsets;
    RowLengths lengths;
    /// Held open: a rank takes rows over long after its start, when the directory may have been prepared anew. They
    /// are null if the files are in parts.
    std::unique_ptr<StoredInput> columns;
    std::unique_ptr<StoredInput> values;
    /// It replaces `offsets` if these are in parts. `lengths` then has only the total and the rows that have been read.
    std::shared_ptr<PartialOffsets> partial;
  };
  /// Its row lengths, verified: they ascend from 0 to the number of entries.
  [[nodiscard]] Matrix by_user() const;
  [[nodiscard]] Matrix by_item() const;
  [[nodiscard]] Matrix part(const std::string& name) const;
  [[nodiscard]] RowIndex rows_with_entries(const Matrix& matrix) const;
  [[nodiscard]] bool has_file(const std::string& name) const;

  /// Reads these rows, ascending ranges of whole chunks, and no others. They are numbered from 0.
  [[nodiscard]] CompressedMatrix local_rows(const Matrix& matrix, std::span<const RowRange> rows,
                                            bool with_values) const;
  /// All entries, mapped. The mappings are appended to `mappings`, except for that of the offsets, which `matrix`
  /// keeps. With `is_streamed`, the entries do not stay in resident memory after they are verified.
  [[nodiscard]] CompressedRows map(const Matrix& matrix, bool is_streamed, std::vector<MappedFile>& mappings) const;
  /// Returns EntryTimes::times for these whole chunks of users.
  [[nodiscard]] std::vector<std::int64_t> times(const RowLengths& by_user, std::span<const RowRange> rows,
                                                const std::string& matrix = "by_user") const;
  /// Returns EntryTimes::places likewise.
  [[nodiscard]] std::vector<std::uint32_t> places(const RowLengths& by_user, std::span<const RowRange> rows) const;
  /// The held-out entries of unknown users or items. They stay in their file.
  struct UnknownEntries {
    MappedFile file;
    std::span<const UnknownEntry> entries;
  };
  [[nodiscard]] UnknownEntries unknown_of(const std::string& part) const;
  /// Returns the same entries with their ids, or none if the ids were not stored. `is_wanted` may choose their users.
  [[nodiscard]] std::vector<NamedEntry> named_unknown_of(const std::string& part,
                                                         const std::function<bool(RowIndex)>& is_wanted = {}) const;
  /// Visits EntryTimes::merged for these ascending users, whose entries are numbered from 0.
  void for_each_merged(const RowLengths& by_user, std::span<const RowRange> rows,
                       const std::function<void(const MergedEntry&)>& visit) const;
  [[nodiscard]] IdMap ids(Side side) const;
  /// Returns the sample of the training pairs, which is empty if it was not stored.
  [[nodiscard]] PairSample pairs() const;
  [[nodiscard]] const prepared::PartTable& parts() const noexcept { return parts_.table(); }
  /// Returns a whole file that is one piece.
  [[nodiscard]] MappedFile map_piece(const std::string& name) const;
  /// Reads and verifies any bytes of a file that has a checksum for each block. It may outlive the directory.
  struct BlockReader {
    std::uint64_t size = 0;
    std::function<void(std::uint64_t offset, std::span<std::byte> bytes)> read_at;

    /// Copies from a file that needs no verification.
    [[nodiscard]] static BlockReader of(std::shared_ptr<const MappedFile> file);
  };
  [[nodiscard]] BlockReader blocks(const std::string& name) const;
  [[nodiscard]] std::string path(const std::string& name) const { return (folder_ / name).string(); }
  /// Returns the digest of a matrix, or of the ids of "users" or "items", from the checksums in the header. Those
  /// of a held-out set's offsets depend on its parts, so they must be left out.
  [[nodiscard]] std::uint64_t digest_of(const std::string& name, bool with_offsets = true) const;

 private:
  [[nodiscard]] const prepared::FileRecord& record(const std::string& name) const;
  /// Returns null for a file that is in parts.
  [[nodiscard]] std::unique_ptr<StoredInput> open_file(const std::string& name) const;
  void read_at(const StoredInput* file, const std::string& name, std::uint64_t offset,
               std::span<std::byte> bytes) const;
  /// Returns the unverified content of a file. Its parts are joined on disk only if the result is then mapped.
  [[nodiscard]] MappedFile whole_file(const std::string& name) const;
  /// A file in parts has a checksum for each range, and any other has one.
  [[nodiscard]] std::vector<std::uint64_t> piece_lengths(const std::string& name) const;
  void verify_piece(const std::string& name, std::span<const std::byte> bytes) const;
  [[nodiscard]] Matrix open_matrix(const std::string& name, Side rows, EntryIndex entries, bool has_values) const;
  void fetch_offsets(const Matrix& matrix, std::span<const RowRange> rows) const;
  void require_pieces(const RowLengths& lengths, const std::string& name, std::size_t bytes_per_entry) const;
  template <class T>
  [[nodiscard]] std::vector<T> numbers(const RowLengths& lengths, const std::string& name, const StoredInput* file,
                                       std::span<const RowRange> rows) const;
  void verify_checksum(const std::string& name, RowIndex rows, RowIndex chunk, std::span<const std::byte> bytes) const;
  void verify_rows(const Matrix& matrix, RowIndex chunk, std::span<const RowIndex> columns,
                   std::span<const float> values) const;

  std::filesystem::path folder_;
  ThreadPool& pool_;
  prepared::Header header_;
  std::uint64_t digest_ = 0;
  prepared::PartFiles parts_;
  std::vector<std::unique_ptr<StoredInput>>
      ids_;  ///< of users and items; held open, since a rank reads them when training is over
};

namespace prepared {

/// Returns what PreparedDirectory::digest_of would, if the matrix were stored.
[[nodiscard]] std::uint64_t digest_of(const CompressedRows& matrix, bool with_offsets = true);

/// The result is not there if the directory has no such part.
[[nodiscard]] SharedHeldOut open_part(const std::shared_ptr<const PreparedDirectory>& files, const std::string& name,
                                      std::uint64_t unknown_users);

}  // namespace prepared

}  // namespace concerto
