// Reads the files of a prepared directory on demand. All data is verified before it is returned.
#pragma once

#include <filesystem>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "concerto/base/stored_file.hpp"
#include "concerto/base/thread_pool.hpp"
#include "concerto/data/dataset.hpp"
#include "concerto/data/pair_sample.hpp"

#include "data/prepared/parts/part_files.hpp"
#include "data/prepared/prepared_header.hpp"

namespace concerto {

class PreparedDirectory {
 public:
  /// Reads the header and checks the size of each listed file that is not stored in parts. Throws Error{kCorrupt} with
  /// the name of a file that is missing or has the wrong size. `pool` must outlive this object. `elsewhere` supplies
  /// the parts of a job's directory that this machine lacks.
  PreparedDirectory(const std::filesystem::path& folder, ThreadPool& pool, prepared::RemoteRangeReader elsewhere = {});

  [[nodiscard]] const prepared::Header& header() const noexcept { return header_; }
  /// The checksum of the header's bytes.
  [[nodiscard]] std::uint64_t digest() const noexcept { return digest_; }

  class PartialOffsets;
  /// One orientation of the training set ("by_user" or "by_item"), or the interactions with known ids of a held-out set
  /// (such as "test").
  struct Matrix {
    std::string name;
    RowIndex column_count = 0;
    bool has_values = false;
    MappedFile offsets;
    RowLengths lengths;
    /// These files stay open, because a worker may take over rows much later, when the directory may have been prepared
    /// again. They are null if the files are stored in parts.
    std::unique_ptr<StoredInput> columns;
    std::unique_ptr<StoredInput> values;
    /// Replaces `offsets` if they are stored in parts. `lengths` then has only the total and the rows read so far.
    std::shared_ptr<PartialOffsets> partial;
  };
  /// These functions open a matrix, and verify that its offsets ascend from 0 to the number of interactions. Offsets
  /// that are stored in parts are verified only when they are read.
  [[nodiscard]] Matrix by_user() const;
  [[nodiscard]] Matrix by_item() const;
  [[nodiscard]] Matrix part(const std::string& name) const;
  [[nodiscard]] RowIndex rows_with_entries(const Matrix& matrix) const;
  [[nodiscard]] bool has_file(const std::string& name) const;

  /// Reads `rows`, which must be ascending ranges of whole chunks. The other rows of the result are empty.
  [[nodiscard]] CompressedMatrix rows(const Matrix& matrix, std::span<const RowRange> rows, bool with_values) const;
  /// Reads `rows` as the function above does, but returns only these rows, renumbered from 0.
  [[nodiscard]] CompressedMatrix local_rows(const Matrix& matrix, std::span<const RowRange> rows,
                                            bool with_values) const;
  /// Maps and verifies the whole matrix. The mappings are appended to `mappings`, except for that of the offsets, which
  /// `matrix` keeps. With `is_streamed`, the interactions do not stay in resident memory after they are verified.
  [[nodiscard]] CompressedRows map(const Matrix& matrix, bool is_streamed, std::vector<MappedFile>& mappings) const;
  /// Reads the times and places of `rows`, which must be whole chunks, or by default of all users. The directory must
  /// have times.
  [[nodiscard]] EntryTimes times(const Matrix& by_user, std::optional<RowRange> rows = {}) const;
  /// Returns EntryTimes::times for these whole chunks of users.
  [[nodiscard]] std::vector<std::int64_t> times(const RowLengths& by_user, std::span<const RowRange> rows) const;
  /// The held-out entries of unknown users or items. They stay in their file.
  struct UnknownEntries {
    MappedFile file;
    std::span<const UnknownEntry> entries;
  };
  [[nodiscard]] UnknownEntries unknown_of(const std::string& part) const;
  /// Returns the entries of `unknown_of` with their ids, or none if the ids were not stored. If `is_wanted` is set, it
  /// selects the entries by the row of their user.
  [[nodiscard]] std::vector<NamedEntry> named_unknown_of(const std::string& part,
                                                         const std::function<bool(RowIndex)>& is_wanted = {}) const;
  /// Visits the records of `EntryTimes::merged` for the users in `rows`, which must be ascending. The positions in the
  /// records count only the interactions of these users.
  void for_each_merged(const RowLengths& by_user, std::span<const RowRange> rows,
                       const std::function<void(const MergedEntry&)>& visit) const;
  [[nodiscard]] IdMap ids(Side side) const;
  /// Returns the sample of the training pairs, which is empty if it was not stored.
  [[nodiscard]] PairSample pairs() const;
  [[nodiscard]] const prepared::PartTable& parts() const noexcept { return parts_.table(); }
  /// Maps and verifies a whole file. It is not for files that have a checksum for each chunk or block.
  [[nodiscard]] MappedFile map_piece(const std::string& name) const;
  /// Reads and verifies any byte range of a file that has a checksum for each block. It may outlive the directory.
  struct BlockReader {
    std::uint64_t size = 0;
    std::function<void(std::uint64_t offset, std::span<std::byte> bytes)> read_at;

    /// Copies from a file that needs no verification.
    [[nodiscard]] static BlockReader of(std::shared_ptr<const MappedFile> file);
  };
  [[nodiscard]] BlockReader blocks(const std::string& name) const;
  [[nodiscard]] std::string path(const std::string& name) const { return (folder_ / name).string(); }
  /// Returns the digest of a matrix, or of the ids of "users" or "items", from the checksums in the header. Pass false
  /// for `with_offsets` for a held-out set, because the checksums of its offsets depend on how it is divided into
  /// parts.
  [[nodiscard]] std::uint64_t digest_of(const std::string& name, bool with_offsets = true) const;

 private:
  [[nodiscard]] const prepared::FileRecord& record(const std::string& name) const;
  /// Returns null for a file that is in parts.
  [[nodiscard]] std::unique_ptr<StoredInput> open_file(const std::string& name) const;
  void read_at(const StoredInput* file, const std::string& name, std::uint64_t offset,
               std::span<std::byte> bytes) const;
  /// Opens a file, after assembling it if it is stored in parts.
  [[nodiscard]] StoredInput whole_file(const std::string& name) const;
  /// Returns the length of each checksummed piece of a file. A piece is usually the whole file, or one range of a file
  /// that is stored in parts. The ranges of `kMergedName` are divided further.
  [[nodiscard]] std::vector<std::uint64_t> piece_lengths(const std::string& name) const;
  void verify_piece(const std::string& name, std::span<const std::byte> bytes) const;
  [[nodiscard]] Matrix open_matrix(const std::string& name, Side rows, EntryIndex entries, bool has_values) const;
  void fetch_offsets(const Matrix& matrix, std::span<const RowRange> rows) const;
  void require_pieces(const RowLengths& lengths, const std::string& name, std::size_t bytes_per_entry) const;
  template <class T>
  [[nodiscard]] std::vector<T> numbers(const RowLengths& lengths, const std::string& name,
                                       std::span<const RowRange> rows) const;
  [[nodiscard]] CompressedMatrix read_rows(const Matrix& matrix, std::span<const RowRange> rows, bool with_values,
                                           std::vector<EntryIndex> offsets) const;
  void verify_chunk(const Matrix& matrix, RowIndex chunk, std::span<const RowIndex> columns,
                    std::span<const float> values) const;

  std::filesystem::path folder_;
  ThreadPool& pool_;
  prepared::Header header_;
  std::uint64_t digest_ = 0;
  prepared::PartFiles parts_;
  std::vector<std::unique_ptr<StoredInput>>
      ids_;  ///< The id files of users and items. They stay open, because a worker reads them after training.
};

namespace prepared {

/// Returns the digest that `PreparedDirectory::digest_of` would return if the matrix were stored.
[[nodiscard]] std::uint64_t digest_of(const CompressedRows& matrix, bool with_offsets = true);

/// Opens the held-out set `name`. Returns an empty object if the directory does not have that set.
[[nodiscard]] SharedHeldOut open_part(const std::shared_ptr<const PreparedDirectory>& files, const std::string& name,
                                      std::uint64_t unknown_users);

using VisitLabel = std::function<void(std::string_view)>;

/// Converts the rows of a user-major matrix to interactions with the ids that a file reader would produce. The label
/// strings are supplied separately, by `for_each_label`.
class LinesOfRows {
 public:
  /// Prepares to convert the rows in the range `users`.
  LinesOfRows(const PreparedDirectory& files, const RowLengths& by_user, RowRange users);

  /// Returns the metadata of the interactions, without any interactions.
  [[nodiscard]] const RawRatings& about() const noexcept { return about_; }
  /// Converts `entries`, whose row 0 is the user `first`. `times` may be empty.
  [[nodiscard]] RawRatings read(RowIndex first, const CompressedRows& entries, const EntryTimes& times) const;
  /// Calls `visit` for each label whose position is in `places`, in order. The range may extend beyond the last label.
  void for_each_label(Side side, RowRange places, const VisitLabel& visit) const;

 private:
  IdMap users_;
  IdMap items_;
  RowIndex first_user_;
  std::vector<std::uint32_t> user_values_;  ///< The id of each row from `first_user_` on.
  std::vector<std::uint32_t> item_values_;
  RawRatings about_;
};

/// Returns the training set with its ids, like `read_prepared`.
[[nodiscard]] RawRatings training_lines(const PreparedDirectory& files);
/// Returns the entries of a matrix with their ids. `times` may be empty.
[[nodiscard]] RawRatings lines_of(const PreparedDirectory& files, const CompressedRows& entries,
                                  const EntryTimes& times = {});

}  // namespace prepared

}  // namespace concerto
